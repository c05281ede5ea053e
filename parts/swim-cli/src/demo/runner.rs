//! Runs the steps of the demo and collects the events of all agents.

use std::time::{Duration, Instant};

use swim_cluster::EventKind;
use tokio::sync::mpsc;
use tokio::time::{self, MissedTickBehavior};

use crate::demo::cluster::{Cluster, ObservedEvent};
use crate::demo::screen::Screen;
use crate::output::failure::{Failure, cannot};
use crate::output::style;
use crate::signals::Signals;

/// Time between two updates of the table.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Pause between two steps, in which the table can be read.
const PAUSE: Duration = Duration::from_millis(800);
/// Timeout of a step. It is long enough for a loaded machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The state that all steps share.
pub(crate) struct Runner {
    pub(crate) cluster: Cluster,
    /// All events so far, the oldest first.
    pub(crate) events: Vec<ObservedEvent>,
    /// Index of the agent that the demo crashes.
    pub(crate) crash_index: usize,
    /// The name of the agent that the demo has stalled, and the start of the stall.
    pub(crate) stall: Option<(String, Instant)>,
    signals: Signals,
    new_events: mpsc::UnboundedReceiver<ObservedEvent>,
    pub(crate) screen: Screen,
    /// Wakes the runner to draw the table again.
    redraws: time::Interval,
}

impl Runner {
    pub(crate) fn new() -> Result<Self, Failure> {
        let (sender, new_events) = mpsc::unbounded_channel();
        let signals = Signals::new().map_err(cannot("handle signals"))?;
        let mut redraws = time::interval(REDRAW_INTERVAL);
        redraws.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self {
            redraws,
            cluster: Cluster::new(sender),
            events: Vec::new(),
            crash_index: 0,
            stall: None,
            signals,
            new_events,
            screen: Screen::new(),
        })
    }

    /// Prints permanent lines.
    pub(crate) fn print(&mut self, text: &str) -> Result<(), Failure> {
        self.screen.print(text)?;
        self.screen.draw(&self.cluster)
    }

    /// Prints the heading of a step.
    pub(crate) fn print_title(
        &mut self,
        number: u8,
        title: &str,
        text: &str,
    ) -> Result<(), Failure> {
        let bold = anstyle::Style::new().bold();
        self.print(&format!("{number}  {bold}{title:<8}{bold:#} {text}"))
    }

    /// Prints the result of a step, and how long it took.
    pub(crate) fn print_result(&mut self, duration: Duration, text: &str) -> Result<(), Failure> {
        let green = style("alive");
        self.print(&format!("   {green}✓ {:<6}{green:#} {text}\n", seconds(duration)))
    }

    /// Prints why a step could not show its effect.
    pub(crate) fn print_warning(&mut self, duration: Duration, text: &str) -> Result<(), Failure> {
        let yellow = style("suspect");
        self.print(&format!("   {yellow}! {:<6}{yellow:#} {text}\n", seconds(duration)))
    }

    /// Pauses between two steps, if the output is a terminal.
    pub(crate) async fn pause(&mut self) -> Result<(), Failure> {
        if self.screen.is_terminal {
            self.let_agents_run(PAUSE).await?;
        }
        Ok(())
    }

    /// Shows the agents for this time.
    pub(crate) async fn let_agents_run(&mut self, duration: Duration) -> Result<(), Failure> {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            self.next().await?;
        }
        Ok(())
    }

    /// Waits until `find_problem` returns `None`, and returns the time since `start`.
    ///
    /// # Errors
    /// If `find_problem` still returns a text after [`TIMEOUT`], the error contains that text.
    pub(crate) async fn wait_until_solved(
        &mut self,
        start: Instant,
        find_problem: impl Fn(&Cluster) -> Option<String>,
    ) -> Result<Duration, Failure> {
        while let Some(problem) = find_problem(&self.cluster) {
            if start.elapsed() > TIMEOUT {
                self.screen.draw(&self.cluster)?;
                return Err(Failure::Failed(format!("after {} s {problem}", TIMEOUT.as_secs())));
            }
            self.next().await?;
        }
        let duration = start.elapsed();
        // All events of this step are in the queue now.
        while let Ok(event) = self.new_events.try_recv() {
            self.events.push(event);
        }
        Ok(duration)
    }

    /// Shows the agents until a signal arrives.
    pub(crate) async fn wait_for_signal(&mut self) -> Result<(), Failure> {
        while self.next().await.is_ok() {
            self.events.clear();
        }
        Ok(())
    }

    /// Waits for the next event or the next update of the table.
    async fn next(&mut self) -> Result<(), Failure> {
        tokio::select! {
            Some(event) = self.new_events.recv() => self.events.push(event),
            _ = self.redraws.tick() => self.screen.draw(&self.cluster)?,
            signal = self.signals.next() => {
                return Err(Failure::Failed(format!("{signal}: the demo was interrupted")));
            }
        }
        Ok(())
    }

    /// Counts the suspicions of agents that had neither crashed nor stalled. Only the agent whose
    /// probe failed is counted, not the agents that received the suspicion by gossip.
    pub(crate) fn wrong_suspicions(&self) -> usize {
        let crashed = &self.cluster.agents[self.crash_index].name;
        let is_wrong = |ObservedEvent { observer, event, at }: &&ObservedEvent| {
            let is_own = event.kind == EventKind::Suspected && event.by.as_ref() == Some(observer);
            let has_stalled =
                self.stall.as_ref().is_some_and(|(name, start)| event.name == *name && at >= start);
            is_own && event.name != *crashed && !has_stalled
        };
        self.events.iter().filter(is_wrong).count()
    }
}

pub(crate) fn seconds(duration: Duration) -> String {
    format!("{:.2} s", duration.as_secs_f64())
}
