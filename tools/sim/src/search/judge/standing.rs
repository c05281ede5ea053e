//! An agent that its cluster rejects shows that, changes no record and gets no list. No other agent
//! shows a rejection.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use swim_core::{Reason, Time};

use super::assumptions::CALM;
use super::paths::{GAP, Paths};
use super::rejections::{Cause, Rejections};
use super::violation::{Kind, Violation};
use crate::search::history::{History, Marks, Process};

/// Time for which a rejected agent may give unmarked answers.
const NOTICE: Duration = Duration::from_secs(30);

pub(in crate::search) fn judge(
    paths: &Paths<'_>,
    history: &History,
    rejections: &Rejections<'_>,
) -> Vec<Violation> {
    let judge = Judge { paths, history, rejections };
    let mut violations = Vec::new();
    for agent in history.processes() {
        violations.extend(judge.find_false_mark(agent));
        if rejections.against(agent).next().is_some() {
            violations.extend(judge.find_missing_mark(agent));
            violations.extend(judge.find_change(agent));
            violations.extend(judge.find_leak(agent));
        }
    }
    violations
}

struct Judge<'a> {
    paths: &'a Paths<'a>,
    history: &'a History,
    rejections: &'a Rejections<'a>,
}

fn has_overlap(one: &Range<Time>, other: &Range<Time>) -> bool {
    one.start <= other.end && other.start < one.end
}

fn earlier(at: Time, by: Duration) -> Time {
    Time::ZERO + at.since(Time::ZERO + by)
}

impl Judge<'_> {
    /// Returns the times in which any other process lists an agent as live.
    fn times_accepted(&self, agent: &Process) -> Vec<Range<Time>> {
        let others = self.history.processes().filter(|it| it.name != agent.name);
        others.flat_map(|it| it.times_listing(agent)).collect()
    }

    /// Returns true if the full table of a member has no place for an agent throughout a time. The
    /// guard does not stop a namesake, which looks like the member behind NAT.
    fn is_kept_out(&self, member: &Process, agent: &Process, time: &Range<Time>) -> bool {
        self.rejections.against(agent).any(|it| {
            std::ptr::eq(it.member, member)
                && it.cause == Cause::FullTable
                && it.time.start <= time.start
                && time.end <= it.time.end
        })
    }

    /// Finds the time at which a rejected agent has given unmarked answers for too long.
    fn find_missing_mark(&self, agent: &Process) -> Option<Violation> {
        let rejections = Vec::from_iter(
            self.rejections.against(agent).filter(|it| it.member.name != agent.name),
        );
        let accepted = self.times_accepted(agent);
        let spans = rejections.iter().map(|it| &it.time).chain(&accepted);
        let mut times: Vec<_> = spans.flat_map(|it| [it.start, it.end]).collect();
        times.extend(agent.marks.iter().map(|(at, _)| at).chain(&self.paths.changes));
        times.sort_unstable();
        times.dedup();

        let mut unmarked = Duration::ZERO;
        for span in times.windows(2) {
            let (at, host) = (span[0], agent.host);
            let now = rejections.iter().filter(|it| it.time.contains(&at));
            let reached = now.filter(|it| !self.paths.is_apart(it.member.host, host, at));
            if reached.count() < 2 || accepted.iter().any(|it| it.contains(&at)) {
                unmarked = Duration::ZERO;
                continue;
            }
            let is_marked = |it: Marks| !it.is_ready && (it.is_stale || !it.has_joined);
            if agent.marks_at(at).is_none_or(is_marked) {
                continue;
            }
            let lasted = span[1].min(self.history.end).since(at);
            if unmarked + lasted > NOTICE {
                let text = format!("{} has not shown its rejection for {NOTICE:?}", host.0);
                let (kind, at) = (Kind::HiddenRejection, at + (NOTICE - unmarked));
                return Some(Violation { kind, at, observer: host, subject: host, text });
            }
            unmarked += lasted;
        }
        None
    }

    /// Finds an agent that was ready, and then shows a rejection without a cause.
    fn find_false_mark(&self, agent: &Process) -> Option<Violation> {
        let since_ready = agent.marks.iter().skip_while(|(_, marks)| !marks.is_ready);
        let mut marked = since_ready.filter(|(_, marks)| !marks.is_ready && marks.is_stale);
        let &(at, _) = marked.find(|&&(at, _)| {
            let recently = earlier(at, CALM)..at;
            let rejections = self.rejections.against(agent);
            let members =
                rejections.filter(|it| has_overlap(&it.time, &recently)).map(|it| it.member.host);
            let is_rejected = match BTreeSet::from_iter(members).len() {
                0 => false,
                // One member is enough only if it is all that the agent has.
                1 => !self
                    .times_accepted(agent)
                    .iter()
                    .any(|it| it.start <= recently.start && at < it.end),
                _ => true,
            };
            !is_rejected
        })?;
        let (kind, host) = (Kind::FalseRejection, agent.host);
        let text = format!("{} is stale and not ready, although it is not rejected", host.0);
        Some(Violation { kind, at, observer: host, subject: host, text })
    }

    /// Finds a removal or an accusation that only a rejected agent can have caused.
    fn find_change(&self, agent: &Process) -> Option<Violation> {
        let accepted = self.times_accepted(agent);
        for member in self.history.processes() {
            for listing in member.listings.iter().filter(|it| it.name != agent.name) {
                let at = listing.at;
                let since = if listing.reason.is_some_and(Reason::is_removal) {
                    let removals = Vec::from_iter(
                        self.history.removals(&listing.name).filter(|it| it.0 <= at),
                    );
                    let is_only_cause = removals.iter().all(|it| std::ptr::eq(it.1, agent));
                    removals.first().filter(|_| is_only_cause).map(|it| it.0)
                } else {
                    (listing.by.as_ref() == Some(&agent.name)).then(|| earlier(at, GAP))
                };
                // A member that accepts the agent passes its updates on.
                let Some(time) = since.map(|since| since..at) else { continue };
                if self.is_kept_out(member, agent, &time)
                    && !accepted.iter().any(|it| has_overlap(it, &time))
                {
                    let (kind, observer, subject) =
                        (Kind::ChangeByRejected, member.host, listing.host);
                    let text = format!(
                        "{} changes the record of {} at {}, which rejects it",
                        agent.host.0, subject.0, observer.0
                    );
                    return Some(Violation { kind, at, observer, subject, text });
                }
            }
        }
        None
    }

    /// Finds a member that an agent can have learned only from those that reject it.
    fn find_leak(&self, agent: &Process) -> Option<Violation> {
        // A member may answer with its own record, so the agent finds out who is at these hosts.
        let mut hosts = BTreeSet::from_iter(self.paths.schedule.seeds_of(agent.host));
        let before = self.history.with_predecessors(agent).skip(1);
        hosts.extend(before.flat_map(|it| &it.listings).map(|it| it.host).chain([agent.host]));
        for (listing, listed) in self.history.entries(agent) {
            // A member also sends that record to each of its seeds that it does not list.
            let is_its_seed = self.paths.schedule.seeds_of(listing.host).contains(&agent.host);
            if !hosts.insert(listing.host) || !listing.is_live() || is_its_seed {
                continue;
            }
            let at = listing.at;
            let is_source = |member: &Process| {
                // The listed member passes its own record to those that it accepts.
                let is_listed = std::ptr::eq(member, listed);
                let times =
                    member.times_listing(if is_listed { agent } else { listed }).into_iter();
                let mut times = times.filter(|it| has_overlap(it, &(agent.started..at)));
                times.any(|it| {
                    !self.is_kept_out(member, agent, &(it.start.max(agent.started)..it.end.min(at)))
                })
            };
            let others = || self.history.processes().filter(|it| it.host != agent.host);
            let is_secret_of = |member: &Process| {
                self.is_kept_out(member, agent, &(at..at))
                    && member.times_listing(listed).iter().any(|it| it.contains(&at))
            };
            if others().any(is_secret_of) && !others().any(is_source) {
                let (kind, observer, subject) = (Kind::LeakedList, agent.host, listed.host);
                let text =
                    format!("{} learns of {} although it is rejected", observer.0, subject.0);
                return Some(Violation { kind, at, observer, subject, text });
            }
        }
        None
    }
}
