//! Checks that the nodes see joins, crashes and restarts.

use std::collections::HashSet;
use std::time::Duration;

use swim_core::{EventKind, Incarnation, MemberState, Reason};
use tokio::time::sleep;

use super::report::{Finding, Outcome};
use super::wait::{until, within};
use crate::diagnostics::WatchState;
use crate::events::{EventItem, MemberEvent};
use crate::node::Node;

/// Time in which a watcher receives the answer that grants its watch.
const GRANT_TIME: Duration = Duration::from_secs(1);

pub(super) fn addresses(nodes: &[Node]) -> Outcome {
    let ips: HashSet<_> = nodes.iter().map(|node| node.advertise_addr().ip()).collect();
    if ips.len() < nodes.len() {
        let why = "nodes share an IP, which hides wrong source addresses: give each its own";
        return Err(Finding::SwitchedOff(why.into()));
    }
    Ok(())
}

/// Joins all nodes through the first.
pub(super) async fn join(nodes: &[Node]) -> Outcome {
    let seed = nodes[0].advertise_addr().to_string();
    for node in &nodes[1..] {
        let failure = format!("{} did not join", node.name());
        let joined = within(&failure, node.join(vec![seed.clone()])).await?;
        joined.map_err(|error| Finding::Failed(format!("{failure}: {error}")))?;
    }
    for node in nodes {
        let failure = format!("{} did not list all members as alive", node.name());
        until(&failure, async || node.members().count(MemberState::Alive) == nodes.len()).await?;
    }
    Ok(())
}

/// Returns the deaths that a node has reported.
fn deaths(node: &Node) -> impl Iterator<Item = MemberEvent> {
    let mut events = node.events_from(0);
    std::iter::from_fn(move || events.try_next()).filter_map(|item| match item {
        EventItem::Event(event) if event.kind == EventKind::Died => Some(event),
        _ => None,
    })
}

pub(super) fn no_false_deaths(nodes: &[Node]) -> Outcome {
    for node in nodes {
        if let Some(death) = deaths(node).next() {
            return Err(Finding::Failed(format!("{} reported {} dead", node.name(), death.name)));
        }
    }
    Ok(())
}

/// Waits until a member watches `node`.
pub(super) async fn watched(node: &Node) -> Outcome {
    match node.info().await?.watch {
        WatchState::Off => {
            let why = "`Transport::reports_crashes` or `NodeBuilder::crash_evidence` is false";
            return Err(Finding::SwitchedOff(why.into()));
        }
        WatchState::PortClosed(why) => return Err(Finding::SwitchedOff(why)),
        WatchState::Watched | WatchState::Unwatched | WatchState::Indirect(_) => {}
    }
    let is_watched = async || node.info().await.is_ok_and(|it| it.watch == WatchState::Watched);
    until(&format!("no member opened a watch to {}", node.name()), is_watched).await?;
    sleep(GRANT_TIME).await;
    Ok(())
}

pub(super) async fn crash(victim: &Node, survivors: &[Node]) -> Outcome {
    let name = victim.name();
    within(&format!("{name} did not stop"), victim.abort()).await?;
    for node in survivors {
        let is_dead = async || node.members().live().all(|member| member.name != name);
        until(&format!("{} did not report {name} dead", node.name()), is_dead).await?;
    }
    Ok(())
}

pub(super) fn crash_evidence(survivors: &[Node]) -> Outcome {
    if survivors.iter().flat_map(deaths).any(|death| death.reason == Reason::Crashed) {
        return Ok(());
    }
    let why = "the crash looked like a pause: a dropped transport must close its streams, and \
        `connect` to its address must fail with `ConnectionRefused`";
    Err(Finding::Failed(why.into()))
}

/// Waits until all nodes list a run of the member `name` that began after `before`.
pub(super) async fn restarted(nodes: &[Node], name: &str, before: Incarnation) -> Outcome {
    for node in nodes {
        let is_new =
            async || node.members().get(name).is_some_and(|it| it.has_restarted_since(before));
        until(&format!("{} did not see the restart of {name}", node.name()), is_new).await?;
    }
    Ok(())
}
