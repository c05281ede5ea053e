//! An answer lacks a member only where the table allows that.

use super::agent::Agent;
use super::table::{EXCHANGE_TIME, SLACK, Situation};
use crate::life::history::{Answer, List, Name, Question, Sample};
use crate::life::plan::Members;
use crate::plan::Member;

pub(super) fn check(agent: Agent<'_>, sample: &Sample) -> Option<(&'static str, String)> {
    let all: Members = agent.all().map(|it| it.life.member).collect();
    sample.answered().find_map(|(question, answer)| {
        let mut lacking = all.difference(&answer.members).filter(|it| question.is_about(**it));
        lacking.find_map(|&member| {
            let kind = objection(agent, sample, question, answer, member)?;
            Some((kind, format!("{question:?} lacks n{member}")))
        })
    })
}

/// Returns the reason why the answer must have this member, or be an error.
fn objection(
    agent: Agent<'_>,
    sample: &Sample,
    question: Question,
    answer: &Answer,
    member: Member,
) -> Option<&'static str> {
    if member == agent.life.member {
        return Some("denial of an own instance");
    }
    if agent.peers().any(|(it, time)| it.life.member == member && time > EXCHANGE_TIME) {
        return Some("denial of a peer");
    }
    if is_known_to_peer(agent, member, answer.is_stale) {
        return Some("denial of what a peer knows");
    }
    if question.name() == Some(Name::Web) && answer.is_stale {
        // A change in the millisecond of the sample may have followed the question.
        let is_live = agent.time_with(|list| list.live.contains(&member)) > Some(0);
        let is_dropped = sample.has_service_of(member) && is_live;
        return (is_dropped && had_peer_lately(agent)).then_some("denial early in an isolation");
    }
    let has_absent = agent.has_absent_members(sample);
    match agent.situation() {
        Situation::NotJoined => Some("denial without a join"),
        Situation::LoneSeed if has_absent && matches!(question, Question::Dns(_)) => {
            Some("denial by DNS of a lone seed")
        }
        Situation::LoneSeed if question.name().is_some() && is_stored_as_dead(agent, member) => {
            Some("denial of a stored instance")
        }
        _ => is_late(agent, member).then_some("denial of a late member"),
    }
}

/// Each agent counts the pause itself, so its own verdict may come before that of its peer.
fn is_known_to_peer(agent: Agent<'_>, member: Member, is_stale: bool) -> bool {
    let gives = |peer: Agent<'_>| peer.time_while(|_, it| it.has_service_of(member));
    // A peer that is found after the join does not gossip its suspects again.
    let is_source = |peer: Agent<'_>| {
        let first_contact = agent.first_contact().filter(|at| *at >= peer.life.time.start);
        first_contact.is_some_and(|at| agent.at(at).has_met(peer.life.member))
    };
    let is_due = agent.has_met(member) || agent.time_in_reach(agent.latest_of(member)).is_some();
    let has_own_verdict = agent.has_seen_end_of(member) && !agent.list().live.contains(&member);
    // The owner of a name can get it back long after its start.
    let address = agent.list().records.get(&member).map(|(address, _)| address);
    let has_address =
        |list: &List| list.records.get(&member).is_none_or(|it| Some(&it.0) == address);
    let has_moved = agent.lists().any(|(_, list)| !has_address(list))
        && agent.time_with(has_address).is_some_and(|time| time < EXCHANGE_TIME);
    agent.latest_of(member).age() > EXCHANGE_TIME + SLACK
        && !has_moved
        && !has_own_verdict
        && agent.peers().any(|(peer, time)| {
            (is_due || is_source(peer))
                && gives(peer).min(time) > EXCHANGE_TIME
                && peer.time_knowing() > EXCHANGE_TIME
                && (!is_stale || agent.is_informed_by(peer))
                && !was_away_from(peer, member)
        })
}

/// A peer that was isolated or asleep passes on no member that it has not reached since.
fn was_away_from(peer: Agent<'_>, member: Member) -> bool {
    let moments = peer.samples().map(|sample| (peer.at(sample.at), sample));
    let mut apart = moments.take_while(|(it, _)| it.time_linked(peer.latest_of(member)).is_none());
    apart.any(|(it, sample)| {
        let has_woken = it.time_awake() < it.age().min(SLACK);
        // Hosts that refuse connections isolate nobody, but send no acks either.
        let was_alone = it.time_without_peers() > EXCHANGE_TIME && it.list().live.contains(&member);
        has_woken
            || was_alone
            || it.time_isolated() > 0 && sample.services().is_some_and(|it| it.is_stale)
    })
}

fn had_peer_lately(agent: Agent<'_>) -> bool {
    let mut recent =
        agent.samples().take_while(|it| agent.now - it.at < agent.plan.isolation_time());
    recent.any(|it| it.is_current() && agent.at(it.at).time_in_touch() > Some(SLACK))
}

/// Returns true if the former process had the instances of the member, and then saw it die.
fn is_stored_as_dead(agent: Agent<'_>, member: Member) -> bool {
    let Some(former) = agent.former().map(|it| it.at(it.life.time.end)) else { return false };
    let Some(dead_for) = former.time_with(|it| it.dead.contains(&member)) else { return false };
    let before = former.at(former.now - dead_for);
    dead_for > SLACK
        && agent.list().dead.contains(&member)
        && before.samples().next().is_some_and(|it| it.has_service_of(member))
        && before.latest_of(member).age() > EXCHANGE_TIME
}

/// Returns true if the member was live at the stop, and the agent has no reason to give it up.
fn is_late(agent: Agent<'_>, member: Member) -> bool {
    if !agent.former().is_some_and(|it| it.list().live.contains(&member)) {
        return false;
    }
    // The instances at a former address end before those at the new one arrive.
    let latest = agent.latest_of(member);
    let before = agent.all().rfind(|it| it.life.member == member && it.index < latest.index);
    if before.is_some_and(|it| it.life.address != latest.life.address)
        && agent.samples().any(|it| it.has_service_of(member))
    {
        return false;
    }
    // The earlier answers are judged too. If they rightly lacked the member, its keys need time.
    if latest.age() <= EXCHANGE_TIME && has_given_up(agent.at(latest.life.time.start), member) {
        return false;
    }
    let has_seen_end = |it: Agent<'_>| it.has_seen_end_of(member);
    // A peer that has confirmed the absence may have stopped since.
    let may_know_better = |peer: Agent<'_>| {
        let last = peer.at(peer.now.min(peer.life.time.end));
        let is_old = last.age() >= agent.plan.wait_in_touch();
        let lacks = |it: &Sample| !it.has_service_of(member) || !it.is_current();
        let mut since_start = peer.samples().take_while(|it| it.at >= agent.life.time.start);
        agent.has_met(peer.life.member)
            && since_start.any(lacks)
            && (is_old || peer.lineage().any(has_seen_end))
    };
    let has_waited = agent.age() >= agent.plan.lone_time()
        || agent.first_contact().is_some_and(|at| agent.now - at >= agent.plan.tolerate_pause);
    !has_waited && !has_seen_end(agent) && !agent.others().any(may_know_better)
}

/// Returns true if a restarted agent serves lists without a member that was live at its stop.
fn has_given_up(agent: Agent<'_>, member: Member) -> bool {
    agent.samples().next().is_some_and(|it| it.is_current() && !it.has_service_of(member))
        && agent.live_at_stop().contains(&member)
}
