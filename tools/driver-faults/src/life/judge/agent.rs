//! Facts about one process at one time, from the plan and from the member lists.

use crate::life::history::{History, List, Log, Sample};
use crate::life::plan::{Ending, Life, Members, Plan};
use crate::plan::{Member, Millis};

#[derive(Clone, Copy)]
pub(super) struct Agent<'a> {
    history: &'a History,
    pub(super) plan: &'a Plan,
    pub(super) index: usize,
    pub(super) life: &'a Life,
    pub(super) log: &'a Log,
    pub(super) now: Millis,
}

impl<'a> Agent<'a> {
    pub(super) fn new(history: &'a History, index: usize, now: Millis) -> Self {
        let plan = &history.plan;
        Self { history, plan, index, life: &plan.lives[index], log: &history.logs[index], now }
    }

    pub(super) fn at(self, now: Millis) -> Self {
        Self { now, ..self }
    }

    pub(super) fn age(self) -> Millis {
        self.now - self.life.time.start
    }

    /// Returns the time since its start or its last sleep. A process that sleeps runs no timer.
    pub(super) fn time_awake(self) -> Millis {
        let sleeps = self.plan.sleeps_of(self.life).filter(|it| it.time.start < self.now);
        let since = sleeps.map(|it| it.time.end).fold(self.life.time.start, Millis::max);
        self.now.saturating_sub(since)
    }

    pub(super) fn has_ended(self) -> bool {
        self.life.time.end <= self.now
    }

    pub(super) fn has_left(self) -> bool {
        self.has_ended() && self.life.ending == Ending::Leave
    }

    /// Returns all processes that have started, whether or not they still run.
    pub(super) fn all(self) -> impl DoubleEndedIterator<Item = Self> {
        let started = self.plan.lives.partition_point(|it| it.time.start <= self.now);
        (0..started).map(move |index| Self::new(self.history, index, self.now))
    }

    pub(super) fn others(self) -> impl Iterator<Item = Self> {
        self.all().filter(move |it| it.life.member != self.life.member)
    }

    pub(super) fn latest_of(self, member: Member) -> Self {
        self.all().rfind(|it| it.life.member == member).expect("the member has started")
    }

    /// Returns the process that a list has under this name. A stored record has no incarnation.
    pub(super) fn process_in(self, list: &List, member: Member) -> Option<Self> {
        let &(address, incarnation) = list.records.get(&member)?;
        self.all().rfind(|it| it.life.address == address && it.log.incarnation <= incarnation)
    }

    /// Returns the process that had the data directory before this one.
    pub(super) fn former(self) -> Option<Self> {
        let directory = self.life.directory?;
        self.all().rfind(|it| it.index < self.index && it.life.directory == Some(directory))
    }

    /// Returns this process and the former ones, latest first.
    pub(super) fn lineage(self) -> impl Iterator<Item = Self> {
        std::iter::successors(Some(self), |it| it.former())
    }

    /// Returns the samples so far, latest first.
    pub(super) fn samples(self) -> impl Iterator<Item = &'a Sample> {
        let samples = &self.log.samples;
        samples[..samples.partition_point(|it| it.at <= self.now)].iter().rev()
    }

    /// Returns the member lists so far, latest first.
    pub(super) fn lists(self) -> impl Iterator<Item = &'a (Millis, List)> {
        self.log.lists.iter().rev().skip_while(move |(at, _)| *at > self.now)
    }

    pub(super) fn list(self) -> &'a List {
        &self.lists().next().expect("the process has started").1
    }

    /// Returns for how long the member list has had this property.
    pub(super) fn time_with(self, holds: impl Fn(&List) -> bool) -> Option<Millis> {
        self.lists().take_while(|(_, list)| holds(list)).last().map(|(at, _)| self.now - at)
    }

    pub(super) fn has_met(self, member: Member) -> bool {
        self.lists().any(|(_, list)| list.live.contains(&member))
    }

    pub(super) fn has_seen_end_of(self, member: Member) -> bool {
        self.lists().any(|(_, list)| list.dead.contains(&member) || list.left.contains(&member))
    }

    pub(super) fn has_absent_members(self, sample: &Sample) -> bool {
        !sample.missing.is_empty() || !self.list().dead.is_empty()
    }

    /// Returns when it first listed another live member.
    pub(super) fn first_contact(self) -> Option<Millis> {
        self.lists().filter(|(_, list)| !list.live.is_empty()).last().map(|(at, _)| *at)
    }

    /// Returns true if its data directory has had other members.
    pub(super) fn has_restarted(self) -> bool {
        self.lineage().skip(1).any(|it| it.first_contact().is_some())
    }

    /// Returns the members that were live at its stop, or still awaited from the stop before.
    pub(super) fn live_at_stop(self) -> Members {
        let Some(former) = self.former() else { return Members::new() };
        let last = former.samples().next().expect("each stop has a sample");
        let mut members = &former.live_at_stop() & &last.awaited;
        members.retain(|member| !former.has_met(*member));
        &members | &former.list().live
    }

    /// Returns for how long the two have been able to exchange packets.
    pub(super) fn time_linked(self, other: Self) -> Option<Millis> {
        let (one, other) = (self.life, other.life);
        let is_apart = one.is_in_second_cluster != other.is_in_second_cluster;
        if is_apart || one.has_wrong_key || other.has_wrong_key {
            return None;
        }
        self.plan.linked_since(one, other, self.now).map(|since| self.now - since)
    }

    /// Returns for how long they have also had room for each other in their lists.
    pub(super) fn time_in_reach(self, other: Self) -> Option<Millis> {
        let linked = self.time_linked(other)?;
        let accepts = |by: Self, it: Self| by.time_with(|list| !by.is_rejecting(list, it));
        Some(linked.min(accepts(self, other)?).min(accepts(other, self)?))
    }

    /// Returns true if this list of the agent is full, or has the other's name on another host.
    pub(super) fn is_rejecting(self, list: &List, other: Self) -> bool {
        let member = other.life.member;
        if !list.live.contains(&member) {
            return self.plan.max_members.is_some_and(|most| list.live.len() + 1 >= most);
        }
        list.records[&member].0 != other.life.address
            && self.process_in(list, member).is_some_and(|it| it.life.host != other.life.host)
    }

    /// Returns the members that it reaches and that list it as it lists them, and for how long.
    pub(super) fn peers(self) -> impl Iterator<Item = (Self, Millis)> {
        let listed = |by: Self, it: Self| by.time_with(|list| list.live.contains(&it.life.member));
        self.others().filter_map(move |it| {
            Some((it, self.time_in_reach(it)?.min(listed(self, it)?).min(listed(it, self)?)))
        })
    }

    /// Returns the longest time with one of its present peers.
    pub(super) fn time_in_touch(self) -> Option<Millis> {
        self.peers().map(|(_, time)| time).max()
    }

    /// Returns a time for which `holds` has been true: since the first sample of an unbroken row.
    pub(super) fn time_while(self, holds: impl Fn(Self, &Sample) -> bool) -> Millis {
        let awake = self.time_awake();
        let samples = self.samples().take_while(|it| self.now - it.at <= awake);
        let first = samples.take_while(|it| holds(self.at(it.at), it)).last();
        first.map_or(0, |it| self.now - it.at)
    }

    /// Returns for how long nothing has answered it. The host of a stopped member refuses
    /// connections, which shows the agent that its network works.
    pub(super) fn time_isolated(self) -> Millis {
        self.time_while(|agent, _| {
            // A refusal and the report of the crash can both fall between two samples.
            let was_live = |member| {
                agent.samples().take(2).any(|it| agent.at(it.at).list().live.contains(&member))
            };
            let refuses = |it: Self| {
                was_live(it.life.member)
                    && it.has_ended()
                    && !agent.plan.is_silent(it.life.address, agent.now)
                    && !agent.plan.is_cut(agent.life, it.life, agent.now)
            };
            !agent.others().any(|it| refuses(it) || agent.time_linked(it).is_some())
        })
    }

    pub(super) fn time_without_peers(self) -> Millis {
        self.time_while(|agent, _| agent.peers().next().is_none())
    }
}
