//! An agent that the members reject shows that, gets no member list, and returns when it can. An
//! accepted agent is ready, and keeps its name.
//!
//! A member rejects an agent while its own list is full, or has the agent's name on another host.

use super::agent::Agent;
use super::table::{EXCHANGE_TIME, NOTICE_TIME, SEED_TIME, SLACK};
use crate::life::history::{List, Sample};
use crate::life::plan::SleepKind;
use crate::plan::{Member, Millis};

impl Agent<'_> {
    pub(super) fn was_ever_rejected(self) -> bool {
        self.others().any(|other| {
            let start = self.life.time.start;
            let mut times = other.lists().map(|(at, _)| start.max(*at));
            times.any(|at| at <= self.now && other.at(at).time_rejecting(self.at(at)).is_some())
        })
    }

    /// Returns true if this member has had no room for the other from the other's time until now.
    /// The members cannot distinguish two hosts with one name, so only a full list counts.
    pub(super) fn has_rejected_since(self, other: Self) -> bool {
        let is_full =
            |list: &List| !list.live.contains(&other.life.member) && self.is_rejecting(list, other);
        self.life.member != other.life.member
            && self.time_with(is_full).is_some_and(|time| self.now - time <= other.now)
    }

    /// Returns for how long this member has rejected the other while packets have passed.
    fn time_rejecting(self, other: Self) -> Option<Millis> {
        Some(self.time_linked(other)?.min(self.time_with(|list| self.is_rejecting(list, other))?))
    }

    /// Returns for how long it has had the address of the other, from its list or as a seed.
    fn time_with_address(self, other: Self) -> Option<Millis> {
        let (member, address) = (other.life.member, other.life.address);
        self.time_with(|list| {
            let is_listed = list.records.get(&member).is_some_and(|it| it.0 == address);
            is_listed && !list.left.contains(&member) || self.life.seeds.contains(&address)
        })
    }

    /// Returns for how long two members that it can contact have rejected it.
    fn time_rejected(self) -> Option<Millis> {
        let time = |it: Self| Some(it.time_rejecting(self)?.min(self.time_with_address(it)?));
        let mut times = Vec::from_iter(self.others().filter_map(time));
        times.sort_unstable();
        times.into_iter().nth_back(1)
    }
}

pub(super) fn check_standing(agent: Agent<'_>, sample: &Sample) -> Option<(&'static str, String)> {
    let time = agent.time_rejected().filter(|time| *time > NOTICE_TIME)?;
    let since = agent.now - (time - NOTICE_TIME);
    if let Some((question, _)) = sample.answered().find(|(_, answer)| !answer.is_stale) {
        return Some((
            "rejected agent gives unmarked answers",
            format!("{question:?} is not stale"),
        ));
    }
    if sample.is_ready {
        return Some(("rejected agent is ready", "two members reject it".to_owned()));
    }
    let (_, member) = agent.log.removals.iter().find(|(at, _)| (since..agent.now).contains(at))?;
    Some(("rejected agent accepts force-leave", format!("it has removed n{member}")))
}

pub(super) fn check_return(agent: Agent<'_>, sample: &Sample) -> Option<(&'static str, String)> {
    let mut known = agent.others().filter(|it| agent.time_with_address(*it).is_some());
    let other = known.find(|it| agent.time_in_reach(*it) > Some(SEED_TIME))?;
    let is_back = sample.is_ready && agent.peers().any(|(it, _)| it.index == other.index);
    let is_rejected = || agent.others().any(|it| it.time_rejecting(agent).is_some());
    (!is_back && agent.was_ever_rejected() && !is_rejected())
        .then(|| ("rejected agent does not return", format!("n{} has room", other.life.member)))
}

/// [`check_return`] judges the agents that a member has ever rejected.
pub(super) fn check_accepted(agent: Agent<'_>, sample: &Sample) -> Option<(&'static str, String)> {
    if sample.is_ready || agent.was_ever_rejected() {
        return None;
    }
    let (peer, _) = agent.peers().find(|(_, time)| *time > EXCHANGE_TIME)?;
    Some(("accepted agent is not ready", format!("n{} lists it", peer.life.member)))
}

pub(super) fn check_replacement(
    agent: Agent<'_>,
    before: &List,
    list: &List,
) -> Option<(&'static str, String)> {
    before.live.intersection(&list.live).find_map(|&member| {
        let (former, holder) = (agent.process_in(before, member)?, agent.process_in(list, member)?);
        let is_eviction = former.life.host > holder.life.host && !former.has_ended();
        let text = || format!("host {} has the name n{member} again", holder.life.host);
        is_eviction.then(|| ("replacement loses its name", text()))
    })
}

pub(super) fn check_list(
    agent: Agent<'_>,
    before: &List,
    list: &List,
) -> Option<(&'static str, String)> {
    let member = *list.live.difference(&before.live).find(|it| is_secret(agent, **it))?;
    Some(("rejected agent gets the list", format!("it lists n{member} as live")))
}

/// Returns true if only a peer that rejects the agent can have sent it the record of this member.
fn is_secret(agent: Agent<'_>, member: Member) -> bool {
    let (owner, earlier) = (agent.latest_of(member), agent.at(agent.now.saturating_sub(SLACK)));
    let linked = Vec::from_iter(agent.others().filter(|it| agent.time_linked(*it).is_some()));
    // Each peer may send its own record, and the agent contacts its seeds and its former members.
    let is_own_record = agent.life.seeds.contains(&owner.life.address)
        || owner.life.seeds.contains(&agent.life.address)
        || agent.lineage().any(|it| it.at(agent.now.saturating_sub(1)).has_met(member));
    // The host of a frozen process has buffered what was sent before the rejection.
    let is_buffered =
        agent.plan.sleep_at(agent.life, earlier.now).is_some_and(|it| it.kind == SleepKind::Frozen);
    !is_own_record
        && !is_buffered
        && !linked.is_empty()
        && linked.iter().all(|it| it.has_rejected_since(earlier))
}
