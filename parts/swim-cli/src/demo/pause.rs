//! The step of the demo in which an agent stalls, and stays a member.

use std::time::{Duration, Instant};

use swim_cluster::swim_transport::internal::boxed;
use swim_cluster::{EventKind, Node};

use crate::demo::cluster::PROFILE;
use crate::demo::runner::{Runner, seconds};
use crate::demo::steps::{StepResult, find_missing_members};
use crate::output;
use crate::output::failure::Failure;

/// The time that the answers of the resumed agent may need to reach the others, and to be read.
/// It is one probe interval of the demo's profile.
const ANSWER_TIME: Duration = Duration::from_millis(500);

/// The observations of the step.
struct Stall<'a> {
    name: &'a str,
    lasted: Duration,
    tolerated: Duration,
    /// Number of agents that suspected the stalled one.
    suspecting: usize,
    has_died: bool,
}

/// Stalls the last agent for half of the tolerated pause. It must have a thread of its own.
pub(crate) async fn stall(runner: &mut Runner) -> Result<StepResult, Failure> {
    runner.pause().await?;
    let count = runner.cluster.agents.len();
    let node = runner.cluster.running().last().cloned().ok_or_else(|| failed("no agent runs"))?;
    let name = node.name().to_owned();
    let tolerated = node.info().await.map_err(failed)?.tolerate_pause;
    let planned = tolerated / 2;
    let title = format!("{name} stalls for {}, and its sockets stay open", seconds(planned));
    runner.print_title(4, "pause", &title)?;

    let start = Instant::now();
    runner.stall = Some((name.clone(), start));
    runner.cluster.agents[count - 1].is_stalled = true;
    let task = tokio::spawn(boxed(block(node, planned)));
    let find_problem = |_: &_| (!task.is_finished()).then(|| format!("{name} still stalls"));
    runner.wait_until_solved(start, find_problem).await?;
    let lasted = task.await.map_err(failed)??;
    runner.cluster.agents[count - 1].is_stalled = false;
    runner.wait_until_solved(Instant::now(), |it| find_missing_members(it, count)).await?;

    let observers = |kind| {
        let events = runner.events.iter().filter(|it| it.at >= start && it.event.name == name);
        let events = Vec::from_iter(events.filter(|it| it.event.kind == kind));
        let agents = runner.cluster.agents.iter();
        agents.filter(|agent| events.iter().any(|it| it.observer == agent.name)).count()
    };
    let (suspecting, has_died) = (observers(EventKind::Suspected), observers(EventKind::Died) > 0);
    let stall = Stall { name: &name, lasted, tolerated, suspecting, has_died };
    stall.check()?;
    if stall.was_stretched() {
        runner.print_warning(lasted, &stall.text())?;
    } else {
        runner.print_result(lasted, &stall.text())?;
    }
    Ok(stall.result())
}

/// Blocks the thread of a node, and returns the time until the node works again.
async fn block(node: Node, duration: Duration) -> Result<Duration, Failure> {
    let start = Instant::now();
    // The node's own task calls this function, and answers no probe meanwhile.
    node.kv().modify(move |_, _| std::thread::sleep(duration)).await.map_err(failed)?;
    // After the sleep, that thread or the thread of the other agents may still wait for the CPU.
    // A further request needs both threads, as the answer to a probe does.
    node.info().await.map_err(failed)?;
    Ok(start.elapsed())
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::Failed(format!("cannot stall an agent: {error}"))
}

impl Stall<'_> {
    fn was_stretched(&self) -> bool {
        self.lasted + ANSWER_TIME >= self.tolerated
    }

    /// Fails if the agent was reported dead, although its stall was short enough.
    fn check(&self) -> Result<(), Failure> {
        if self.has_died && !self.was_stretched() {
            return Err(Failure::Failed(format!(
                "{} was reported dead after a stall of {}, although {} are tolerated",
                self.name,
                seconds(self.lasted),
                seconds(self.tolerated)
            )));
        }
        Ok(())
    }

    fn text(&self) -> String {
        let name = self.name;
        if self.was_stretched() {
            let end = if self.has_died { "was reported dead, and is back" } else { "is alive" };
            return format!(
                "this machine is busy and stretched the stall (tolerated: {})\n{:12}{name} {end}",
                seconds(self.tolerated),
                ""
            );
        }
        match self.suspecting {
            0 => format!("{name} stayed a member: no agent suspected it"),
            count => {
                let agents = output::count(count, "agent");
                format!("{name} stayed a member: {agents} suspected it, none marked it dead")
            }
        }
    }

    fn result(&self) -> StepResult {
        let effect = if self.was_stretched() {
            "a busy machine stretched a pause"
        } else {
            "a paused agent stays a member"
        };
        let details = format!("the profile {PROFILE} tolerates {}", seconds(self.tolerated));
        StepResult { effect, duration: self.lasted, details }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stall(lasted_ms: u64, has_died: bool) -> Stall<'static> {
        let [lasted, tolerated] = [lasted_ms, 2_500].map(Duration::from_millis);
        Stall { name: "n", lasted, tolerated, suspecting: 2, has_died }
    }

    #[test]
    fn short_stall_keeps_the_member() {
        let stall = stall(1_250, false);
        assert_eq!(stall.text(), "n stayed a member: 2 agents suspected it, none marked it dead");
        assert_eq!(stall.result().effect, "a paused agent stays a member");
    }

    #[test]
    fn death_after_a_short_stall_fails() {
        for lasted_ms in [1_250, 1_999] {
            assert!(stall(lasted_ms, true).check().is_err());
            assert!(stall(lasted_ms, false).check().is_ok());
        }
    }

    #[test]
    fn stretched_stall_claims_no_success() {
        for (lasted_ms, has_died) in [(2_500, false), (4_000, true), (2_000, true)] {
            let stall = stall(lasted_ms, has_died);
            assert!(stall.check().is_ok());
            assert!(stall.text().starts_with("this machine is busy"));
            assert_eq!(stall.text().contains("reported dead"), has_died);
            assert_eq!(stall.result().effect, "a busy machine stretched a pause");
        }
    }
}
