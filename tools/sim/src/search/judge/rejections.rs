//! Finds out from the lists when one member rejects another.
//!
//! The schedule does not say which of two agents gets a place or a name. A member rejects an agent
//! while its table is full of other live members, or it lists a running namesake as live.

use std::collections::BTreeMap;
use std::ops::Range;

use swim_core::Time;
use swim_core::engine::MemberIdx;

use crate::network::{Effect, Protocols};
use crate::search::history::{History, Process};
use crate::search::schedule::{Action, Cluster, Direction, Schedule, Step};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    FullTable,
    TakenName,
}

/// A time in which a member rejects an agent. Both run.
#[derive(Debug)]
pub(super) struct Rejection<'a> {
    pub(super) member: &'a Process,
    pub(super) agent: &'a Process,
    pub(super) cause: Cause,
    pub(super) time: Range<Time>,
}

/// All rejections of a run.
#[derive(Debug)]
pub(in crate::search) struct Rejections<'a>(Vec<Rejection<'a>>);

/// Returns why a member rejects the agent on a `host`. The member lists `live` members, itself
/// included, and lists the agent's name as live at the `holder`.
pub(super) fn cause_of_rejection(
    cluster: &Cluster,
    host: MemberIdx,
    live: usize,
    holder: Option<MemberIdx>,
    has_name: impl FnOnce(MemberIdx) -> bool,
) -> Option<Cause> {
    match holder {
        Some(holder) => (holder != host && has_name(holder)).then_some(Cause::TakenName),
        None => {
            cluster.max_members.is_some_and(|max| live >= max as usize).then_some(Cause::FullTable)
        }
    }
}

impl<'a> Rejections<'a> {
    pub(in crate::search) fn of(cluster: &Cluster, history: &'a History) -> Self {
        let mut all = Self(Vec::new());
        if cluster.max_members.is_some() || !history.namesakes.is_empty() {
            history.processes().for_each(|member| all.add_those_by(cluster, history, member));
        }
        all
    }

    fn add_those_by(&mut self, cluster: &Cluster, history: &'a History, member: &'a Process) {
        let lifetimes = history.processes().flat_map(|it| [it.started, it.lifetime().end]);
        let mut times: Vec<_> = member.listings.iter().map(|it| it.at).chain(lifetimes).collect();
        times.push(Time(u64::MAX));
        times.sort_unstable();
        times.dedup();
        let mut listings = member.listings.iter().filter(|it| it.name != member.name).peekable();
        let mut live = BTreeMap::from([(&member.name, member.host)]);
        for span in times.windows(2).filter(|span| member.is_running(span[0])) {
            let at = span[0];
            while let Some(listing) = listings.next_if(|it| it.at <= at) {
                if listing.is_live() {
                    live.insert(&listing.name, listing.host);
                } else {
                    live.remove(&listing.name);
                }
            }
            for agent in history.processes().filter(|it| it.is_running(at)) {
                let holder = live.get(&agent.name).copied();
                let has_name =
                    |host| history.running(host, at).is_some_and(|it| it.name == agent.name);
                if let Some(cause) =
                    cause_of_rejection(cluster, agent.host, live.len(), holder, has_name)
                {
                    self.add(Rejection { member, agent, cause, time: at..span[1] });
                }
            }
        }
    }

    /// Adds a rejection, or prolongs the one that it continues.
    fn add(&mut self, next: Rejection<'a>) {
        let goes_on = |it: &&mut Rejection<'a>| {
            std::ptr::eq(it.member, next.member)
                && std::ptr::eq(it.agent, next.agent)
                && (it.cause, it.time.end) == (next.cause, next.time.start)
        };
        match self.0.iter_mut().rfind(goes_on) {
            Some(last) => last.time.end = next.time.end,
            None => self.0.push(next),
        }
    }

    pub(super) fn against(&self, agent: &Process) -> impl Iterator<Item = &Rejection<'a>> {
        self.0.iter().filter(move |it| std::ptr::eq(it.agent, agent))
    }

    /// Returns the schedule with a cut for each rejection, so that the two members count as apart.
    pub(in crate::search) fn as_cuts(&self, schedule: &Schedule) -> Schedule {
        let mut with_cuts = schedule.clone();
        with_cuts.steps.extend(self.0.iter().map(|Rejection { member, agent, time, .. }| Step {
            at: time.start,
            lasts: (time.end < Time(u64::MAX)).then(|| time.end - time.start),
            action: Action::Network(Effect::Drop(Protocols::Both), Direction::Across),
            hosts: [agent.host].into(),
            others: schedule.cluster.hosts().filter(|it| *it != member.host).collect(),
        }));
        with_cuts
    }
}
