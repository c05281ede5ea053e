//! The steps of the demo: each changes the cluster and waits for the effect.

use std::time::{Duration, Instant};

use swim_cluster::swim_transport::internal::boxed;
use swim_cluster::{EventKind, MemberInfo, MemberState, Members};

use crate::demo::cluster::Cluster;
use crate::demo::runner::{Runner, seconds};
use crate::output;
use crate::output::cause::Reader;
use crate::output::failure::Failure;

/// Time in which new members open the streams by which they notice a crash.
const WARM_UP: Duration = Duration::from_millis(1_500);

/// The result of a successful step.
pub(crate) struct StepResult {
    pub(crate) effect: &'static str,
    pub(crate) duration: Duration,
    pub(crate) details: String,
}

/// Starts the agents, and waits until each agent sees all others.
pub(crate) async fn start(runner: &mut Runner, count: usize) -> Result<StepResult, Failure> {
    runner.print_title(1, "start", "node-1 starts, and the others join through it")?;
    let start = Instant::now();
    for number in 1..=count {
        // The last agent is the one that stalls.
        runner.cluster.add(&format!("node-{number}"), number == count).await?;
    }
    let duration =
        runner.wait_until_solved(start, |cluster| find_missing_members(cluster, count)).await?;
    runner.print_result(duration, &format!("every agent sees all {count}"))?;
    let details = format!("{count} agents see {count}");
    Ok(StepResult { effect: "agents find each other", duration, details })
}

/// Describes the first agent that does not see `count` live members yet.
pub(crate) fn find_missing_members(cluster: &Cluster, count: usize) -> Option<String> {
    let observer = cluster.first_mismatch(|members| members.count(MemberState::Alive) == count)?;
    Some(format!("{observer} does not see all {count} agents alive"))
}

/// Crashes one agent. All others must detect it.
pub(crate) async fn crash(runner: &mut Runner) -> Result<StepResult, Failure> {
    runner.let_agents_run(WARM_UP).await?;
    let index = runner.cluster.agents.len() - 2;
    runner.crash_index = index;
    let name = runner.cluster.agents[index].name.clone();
    let text = format!("{name}: its sockets are closed, without a leave message");
    runner.print_title(2, "crash", &text)?;
    let crash = Instant::now();
    runner.cluster.crash(index).await;
    let find_problem = |cluster: &Cluster| {
        let observer = cluster.first_mismatch(|it| has_state(it, &name, MemberState::Dead))?;
        Some(format!("{observer} does not see {name} as dead"))
    };
    let duration = runner.wait_until_solved(crash, find_problem).await?;
    let survivors = runner.cluster.running().count();
    let table = detection_table(runner, crash, &name);
    runner.print(&indented(&table))?;
    runner.print_result(duration, &format!("all {survivors} survivors see {name} as dead"))?;
    let first_suspicion = runner.events.iter().find(|observed| {
        observed.event.kind == EventKind::Suspected && observed.event.name == name
    });
    let details = match first_suspicion {
        Some(observed) => format!("first suspected after {}", seconds(observed.at - crash)),
        None => String::new(),
    };
    Ok(StepResult { effect: "every survivor detects a crash", duration, details })
}

fn has_state(members: &Members, name: &str, state: MemberState) -> bool {
    members.get(name).is_some_and(|member| member.state == state)
}

/// Returns a table with one row per survivor: when it suspected the crashed agent, when it marked
/// that agent dead, and which member caused each change.
fn detection_table(runner: &Runner, crash: Instant, crashed: &str) -> String {
    let time_and_cause = |observer: &str, kind: EventKind| {
        let first = runner.events.iter().find(|observed| {
            observed.observer == observer
                && observed.event.name == crashed
                && observed.event.kind == kind
                && observed.at >= crash
        });
        let Some(first) = first else { return ["-".to_owned(), String::new()] };
        let by = match first.event.by.as_deref() {
            Some(by) if by == observer => "itself",
            Some(by) => by,
            None => "",
        };
        let cause = Reader::Person.cause(kind.as_str(), first.event.reason.as_str());
        [seconds(first.at - crash), format!("{by} ({cause})")]
    };
    let mut rows = Vec::new();
    for node in runner.cluster.running() {
        let [suspected, suspected_by] = time_and_cause(node.name(), EventKind::Suspected);
        let [died, died_by] = time_and_cause(node.name(), EventKind::Died);
        rows.push([node.name().to_owned(), suspected, suspected_by, died, died_by]);
    }
    output::table(["SURVIVOR", "SUSPECTED", "BY", "DEAD", "BY"], rows).to_string()
}

/// Restarts the crashed agent under its name, on another port.
pub(crate) async fn restart(runner: &mut Runner) -> Result<StepResult, Failure> {
    runner.pause().await?;
    let index = runner.crash_index;
    let name = runner.cluster.agents[index].name.clone();
    let start = Instant::now();
    let address = runner.cluster.restart(index).await?;
    runner.print_title(3, "restart", &format!("{name} is back, now at {address}"))?;
    let count = runner.cluster.agents.len();
    let is_back = |it: &MemberInfo| it.state == MemberState::Alive && it.address == address;
    let has_it_back = |members: &Members| members.get(&name).is_some_and(is_back);
    let find_problem = |cluster: &Cluster| match cluster.first_mismatch(has_it_back) {
        Some(observer) => Some(format!("{observer} does not see {name} alive at {address}")),
        None => find_missing_members(cluster, count),
    };
    let duration = runner.wait_until_solved(start, find_problem).await?;
    runner.print_result(duration, &format!("all {count} agents know its new address"))?;
    let details = format!("{name} at {address}");
    Ok(StepResult { effect: "a restarted agent keeps its name", duration, details })
}

/// Makes one agent leave. No other agent may mark it dead.
pub(crate) async fn leave(runner: &mut Runner) -> Result<StepResult, Failure> {
    runner.pause().await?;
    let index = runner.cluster.agents.len() - 1;
    let name = runner.cluster.agents[index].name.clone();
    runner.print_title(5, "leave", &format!("{name} leaves gracefully"))?;
    let start = Instant::now();
    if let Some(node) = runner.cluster.mark_left(index) {
        tokio::spawn(boxed(async move { node.leave().await }));
    }
    let find_problem = |cluster: &Cluster| {
        let observer = cluster.first_mismatch(|it| has_state(it, &name, MemberState::Left))?;
        Some(format!("{observer} has not seen {name} leave"))
    };
    let duration = runner.wait_until_solved(start, find_problem).await?;
    // A busy machine may have stretched its stall into a death before.
    for observed in runner.events.iter().filter(|observed| observed.at >= start) {
        if observed.event.kind == EventKind::Died && observed.event.name == name {
            return Err(Failure::Failed(format!("{} marked {name} as dead", observed.observer)));
        }
    }
    let others = runner.cluster.running().count();
    let text = format!("all {others} others saw it leave, none marked it dead");
    runner.print_result(duration, &text)?;
    let details = format!("{name} is left, not dead");
    Ok(StepResult { effect: "all agents see a graceful leave", duration, details })
}

fn indented(text: &str) -> String {
    text.lines().map(|line| format!("     {line}")).collect::<Vec<_>>().join("\n")
}
