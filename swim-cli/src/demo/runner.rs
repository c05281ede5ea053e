//! Runs the steps of the demo and collects the events of all agents.

use std::time::{Duration, Instant};

use swim_cluster::EventKind;
use tokio::sync::mpsc;
use tokio::time::{self, MissedTickBehavior};

use crate::demo::cluster::{Cluster, ObservedEvent};
use crate::demo::screen::Screen;
use crate::output::failure::Failure;
use crate::signals::Signals;

/// Time between two updates of the table.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Pause between two steps, in which the table can be read.
const PAUSE: Duration = Duration::from_millis(1_500);

/// The state that all steps share.
pub(crate) struct Runner {
    pub(crate) cluster: Cluster,
    /// All events so far, the oldest first.
    pub(crate) events: Vec<ObservedEvent>,
    /// Index of the agent that the demo crashes.
    pub(crate) crash_index: usize,
    signals: Signals,
    new_events: mpsc::UnboundedReceiver<ObservedEvent>,
    screen: Screen,
}

impl Runner {
    pub(crate) fn new() -> Result<Self, Failure> {
        let (sender, new_events) = mpsc::unbounded_channel();
        let signals = Signals::new()
            .map_err(|error| Failure::Failed(format!("cannot handle signals: {error}")))?;
        Ok(Self {
            cluster: Cluster::new(sender),
            events: Vec::new(),
            crash_index: 0,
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

    /// Pauses between two steps, if the output is a terminal.
    pub(crate) async fn pause(&mut self) -> Result<(), Failure> {
        if self.screen.is_terminal() {
            self.let_agents_run().await?;
        }
        Ok(())
    }

    /// Shows the agents for the length of a pause.
    pub(crate) async fn let_agents_run(&mut self) -> Result<(), Failure> {
        let mut redraws = time::interval(REDRAW_INTERVAL);
        let end = Instant::now() + PAUSE;
        while Instant::now() < end {
            self.next(&mut redraws).await?;
        }
        Ok(())
    }

    /// Removes the table and prints the last lines.
    pub(crate) fn print_summary(&mut self, text: &str) -> Result<(), Failure> {
        self.screen.print(text)
    }

    /// Waits until `find_problem` returns `None`, and returns the time since `start`.
    ///
    /// # Errors
    /// If `find_problem` still returns a text after `limit`, the error contains that text.
    pub(crate) async fn wait_until_solved(
        &mut self,
        start: Instant,
        limit: Duration,
        find_problem: impl Fn(&Cluster) -> Option<String>,
    ) -> Result<Duration, Failure> {
        let mut redraws = time::interval(REDRAW_INTERVAL);
        redraws.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while let Some(problem) = find_problem(&self.cluster) {
            if start.elapsed() > limit {
                self.screen.draw(&self.cluster)?;
                return Err(Failure::Failed(format!("after {} s {problem}", limit.as_secs())));
            }
            self.next(&mut redraws).await?;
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
        let mut redraws = time::interval(REDRAW_INTERVAL);
        loop {
            if self.next(&mut redraws).await.is_err() {
                return Ok(());
            }
            self.events.clear();
        }
    }

    /// Waits for the next event or the next update of the table.
    async fn next(&mut self, redraws: &mut time::Interval) -> Result<(), Failure> {
        tokio::select! {
            Some(event) = self.new_events.recv() => self.events.push(event),
            _ = redraws.tick() => self.screen.draw(&self.cluster)?,
            signal = self.signals.next() => {
                return Err(Failure::Failed(format!("{signal}: the demo was interrupted")));
            }
        }
        Ok(())
    }

    /// Counts the suspicions of running agents. Only the agent whose probe failed is counted, not
    /// the agents that received the suspicion by gossip.
    pub(crate) fn wrong_suspicions(&self) -> usize {
        let crashed = &self.cluster.agents[self.crash_index].name;
        let mut count = 0;
        for ObservedEvent { observer, event, .. } in &self.events {
            let is_own_suspicion =
                event.kind == EventKind::Suspected && event.by.as_ref() == Some(observer);
            if is_own_suspicion && event.name != *crashed {
                count += 1;
            }
        }
        count
    }
}
