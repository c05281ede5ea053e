//! A process that has ended stays gone, and the lists have the right reason for its end.

use super::agent::Agent;
use super::table::{EXCHANGE_TIME, SLACK};
use crate::life::history::{List, Question, Sample};
use crate::plan::{Member, SECOND};

/// Returns true if no suspicion of the process can be running in a cluster that has seen its end.
fn has_ended_long_ago(process: Agent<'_>) -> bool {
    process.life.time.end + 2 * process.plan.tolerate_pause + 60 * SECOND < process.now
}

pub(super) fn check_live(
    agent: Agent<'_>,
    before: &List,
    list: &List,
) -> Option<(&'static str, String)> {
    // An ack shows that the member runs at its address, but not which of its processes does.
    let is_ended = |member: &&Member| {
        agent.process_in(list, **member).is_some_and(|listed| {
            let started = agent.all().filter(|it| it.life.time.start <= agent.now);
            let there = started.filter(|it| it.life.address == listed.life.address);
            there.filter(|it| it.life.member == **member).all(has_ended_long_ago)
        })
    };
    let member = list.live.difference(&before.live).find(is_ended)?;
    Some(("ended process becomes live", format!("it lists n{member} as live")))
}

pub(super) fn check_answers(agent: Agent<'_>, sample: &Sample) -> Option<(&'static str, String)> {
    let was_dropped = |member: Member| {
        let lists = agent.samples().skip(1).filter_map(Sample::services);
        let mut had_member = lists.map(|it| it.members.contains(&member));
        had_member.next() == Some(false) && had_member.any(|had| had)
    };
    let is_gone =
        |member| agent.all().filter(|it| it.life.member == member).all(has_ended_long_ago);
    // Consul's list of nodes has the dead members too.
    sample.answered().filter(|(it, _)| *it != Question::Nodes).find_map(|(question, answer)| {
        // An isolated agent gives the last known instances on dead members.
        let is_last_known = |member| answer.is_stale && agent.list().dead.contains(&member);
        let mut members = answer.members.iter().copied();
        let member = members.find(|it| is_gone(*it) && !is_last_known(*it) && was_dropped(*it))?;
        Some(("ended process returns to the answers", format!("{question:?} has n{member}")))
    })
}

pub(super) fn check_dead(
    agent: Agent<'_>,
    before: &List,
    list: &List,
) -> Option<(&'static str, String)> {
    list.dead.difference(&before.dead).find_map(|&member| {
        let process = agent.process_in(list, member).unwrap_or(agent.latest_of(member));
        let time = agent.time_in_reach(process).filter(|_| !process.has_ended());
        let kind = if has_seen_leave(agent, process) {
            "leaver is listed as dead"
        } else if before.live.contains(&member) && time > Some(EXCHANGE_TIME) {
            "member in reach is listed as dead"
        } else {
            return None;
        };
        Some((kind, format!("it lists n{member} as dead")))
    })
}

/// A former process of the agent must have had time to store the leave.
fn has_seen_leave(agent: Agent<'_>, process: Agent<'_>) -> bool {
    let member = process.life.member;
    process.has_left()
        && agent.lineage().any(|observer| {
            let is_stored =
                |at| observer.index == agent.index || at + SLACK < observer.life.time.end;
            observer.lists().any(|(at, list)| {
                let listed = agent.process_in(list, member).map(|it| it.index);
                *at >= process.life.time.end
                    && is_stored(*at)
                    && list.left.contains(&member)
                    && listed == Some(process.index)
            })
        })
}

pub(super) fn check_left(
    agent: Agent<'_>,
    before: &List,
    list: &List,
) -> Option<(&'static str, String)> {
    list.left.difference(&before.left).find_map(|&member| {
        // The record can be that of a crashed process, if only its successor has left.
        let first = agent.process_in(list, member).map_or(0, |it| it.index);
        if agent.all().skip(first).any(|it| it.life.member == member && it.has_left()) {
            return None;
        }
        let removals = agent.all().flat_map(|remover| {
            let own = remover.log.removals.iter().filter(|(_, removed)| *removed == member);
            own.filter(|(at, _)| *at <= agent.now + SECOND).map(move |(at, _)| remover.at(*at))
        });
        let kind = match Vec::from_iter(removals).as_slice() {
            [] => "member is listed as left without a leave",
            removers if removers.iter().all(|it| agent.has_rejected_since(*it)) => {
                "rejected peer changes a record"
            }
            _ => return None,
        };
        Some((kind, format!("it lists n{member} as left")))
    })
}
