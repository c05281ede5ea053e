//! True state of the agents, and what they report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use swim_cluster::{EventItem, EventKind, MemberEvent};
use tokio::time::Instant;

/// Time after an isolation in which wrong reports are attributed to it.
const AFTER_ISOLATION: Duration = Duration::from_secs(30);
/// Maximum time until an event has reached all agents.
const DELIVERY_LIMIT: Duration = Duration::from_secs(20);
/// Time after its start or isolation in which an agent may miss events.
const NEWCOMER: Duration = Duration::from_secs(10);
/// Maximum number of events that are tracked; more than are sent within [`DELIVERY_LIMIT`].
const MAX_TRACKED: usize = 10_000;
/// Maximum number of error messages that are kept.
const MAX_ERRORS: usize = 20;

/// True state of an agent that runs, or has stopped recently.
#[derive(Debug)]
struct Truth {
    life: u32,
    since: Instant,
    ending: bool,
    /// Time at which it stopped. Its last messages still arrive for a while.
    over: Option<Instant>,
    cut: Cut,
}

/// Isolation of an agent.
#[derive(Debug, Clone, Copy)]
enum Cut {
    Never,
    Now,
    Until(Instant),
}

impl Cut {
    /// Returns true if the agent was isolated at `time`, or less than `before` earlier.
    fn affects(self, time: Instant, before: Duration) -> bool {
        match self {
            Self::Never => false,
            Self::Now => true,
            Self::Until(end) => end + before > time,
        }
    }
}

impl Truth {
    /// Returns true if the agent must receive an event that was sent at this time.
    fn must_receive(&self, sent: Instant) -> bool {
        let is_new = self.since + NEWCOMER > sent;
        !(self.ending || is_new || self.cut.affects(sent, NEWCOMER))
    }
}

/// User event that is being delivered.
#[derive(Debug)]
struct SentEvent {
    at: Instant,
    by: u32,
    receivers: BTreeSet<u32>,
}

/// Counts of the agents' reports. They only increase.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tally {
    /// Suspicions of running agents without an isolation on either side.
    pub(crate) suspicions: u64,
    /// Deaths and leaves reported of such agents.
    pub(crate) false_deaths: u64,
    /// Deaths of running agents because of an isolation.
    pub(crate) cut_deaths: u64,
    /// Deaths of any agent.
    pub(crate) deaths: u64,
    /// Name conflicts.
    pub(crate) conflicts: u64,
    /// Deliveries of events to agents that had to receive them.
    pub(crate) delivered: u64,
    /// Missed deliveries.
    pub(crate) missed: u64,
    /// Events that an agent received twice.
    pub(crate) twice: u64,
    /// Events that a reader lost because it was too slow.
    pub(crate) unread: u64,
    /// Agents that stopped by themselves.
    pub(crate) stopped_unasked: u64,
    /// Queries to agents that had to receive them, and their answers.
    pub(crate) asked: u64,
    pub(crate) answered: u64,
    /// First error messages.
    pub(crate) errors: Vec<String>,
}

#[derive(Debug, Default)]
struct State {
    agents: BTreeMap<String, Truth>,
    sent: BTreeMap<u64, SentEvent>,
    tally: Tally,
}

/// Records of the run, shared by the fleet and the readers of the agents' reports.
#[derive(Debug, Default)]
pub(crate) struct Records(Mutex<State>);

impl Records {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the start of an agent with this life number, which is also its boot epoch.
    pub(crate) fn agent_started(&self, name: &str, life: u32, now: Instant) {
        let mut state = self.state();
        // Reports from the isolation of its former life may still arrive.
        let cut = state.agents.get(name).map_or(Cut::Never, |before| before.cut);
        let truth = Truth { life, since: now, ending: false, over: None, cut };
        state.agents.insert(name.to_owned(), truth);
    }

    /// Records that an agent is stopping.
    pub(crate) fn agent_stopping(&self, name: &str) {
        if let Some(truth) = self.state().agents.get_mut(name) {
            truth.ending = true;
        }
    }

    /// Records the start or the end of an isolation.
    pub(crate) fn isolation(&self, name: &str, starts: bool) {
        if let Some(truth) = self.state().agents.get_mut(name) {
            truth.cut = if starts { Cut::Now } else { Cut::Until(Instant::now()) };
        }
    }

    /// Records the end of a life, and counts it as an error if it was not requested.
    pub(crate) fn agent_stopped(&self, name: &str, life: u32) {
        let mut state = self.state();
        let State { agents, tally, .. } = &mut *state;
        let Some(truth) = agents.get_mut(name).filter(|truth| truth.life == life) else { return };
        if !truth.ending {
            tally.stopped_unasked += 1;
            tally.add_error(|| format!("{name} stopped by itself"));
        }
        (truth.ending, truth.over) = (true, Some(Instant::now()));
    }

    /// Records that an event is sent.
    pub(crate) fn event_sent(&self, number: u64, life: u32, now: Instant) {
        let sent = SentEvent { at: now, by: life, receivers: BTreeSet::new() };
        let mut state = self.state();
        state.sent.insert(number, sent);
        while state.sent.len() > MAX_TRACKED {
            state.sent.pop_first();
        }
    }

    /// Removes an event that was rejected.
    pub(crate) fn event_rejected(&self, number: u64) {
        self.state().sent.remove(&number);
    }

    /// Counts each event whose time is over as delivered or missed by each agent.
    pub(crate) fn check_deliveries(&self, now: Instant) {
        let mut state = self.state();
        let State { agents, sent, tally } = &mut *state;
        agents.retain(|_, truth| truth.over.is_none_or(|over| over + AFTER_ISOLATION > now));
        let due = |sent: &SentEvent| now.saturating_duration_since(sent.at) > DELIVERY_LIMIT;
        while sent.first_key_value().is_some_and(|(_, sent)| due(sent)) {
            let Some((number, sent)) = sent.pop_first() else { return };
            // The sender may have stopped before any other agent received the event.
            if !agents.values().any(|truth| truth.life == sent.by && truth.must_receive(sent.at)) {
                continue;
            }
            for (name, truth) in agents.iter().filter(|(_, truth)| truth.must_receive(sent.at)) {
                match sent.receivers.contains(&truth.life) {
                    true => tally.delivered += 1,
                    false => {
                        tally.missed += 1;
                        tally.add_error(|| format!("{name} missed event {number}"));
                    }
                }
            }
        }
    }

    /// Records a report of an agent.
    pub(crate) fn report(&self, by: (&str, u32), item: EventItem) {
        let mut state = self.state();
        match item {
            EventItem::Event(event) => state.of_member(by.0, &event),
            EventItem::User(event) => {
                let number = event.payload.first_chunk().map(|bytes| u64::from_be_bytes(*bytes));
                let sent = number.and_then(|number| state.sent.get_mut(&number));
                let twice = sent.is_some_and(|sent| !sent.receivers.insert(by.1));
                state.tally.twice += u64::from(twice);
            }
            EventItem::Missed(count) => state.tally.unread += count,
            _ => {}
        }
    }

    /// Counts the answers to a query. Only agents that have run all the time count, and only if the
    /// sender has, too.
    pub(crate) fn query_answered<'a>(
        &self,
        at: Instant,
        by: &str,
        members: impl Iterator<Item = (&'a str, bool)>,
    ) {
        let mut state = self.state();
        let State { agents, tally, .. } = &mut *state;
        let counts = |name: &str| agents.get(name).is_some_and(|truth| truth.must_receive(at));
        if counts(by) {
            for (_, answered) in members.filter(|(name, _)| counts(name)) {
                tally.asked += 1;
                tally.answered += u64::from(answered);
            }
        }
    }

    pub(crate) fn tally(&self) -> Tally {
        self.state().tally.clone()
    }
}

impl State {
    /// Counts a report about another member, and decides whether it is wrong and why.
    fn of_member(&mut self, by: &str, event: &MemberEvent) {
        let gone = match event.kind {
            EventKind::Suspected => false,
            EventKind::Died | EventKind::Left => true,
            EventKind::Conflict => {
                self.tally.conflicts += 1;
                return;
            }
            _ => return,
        };
        self.tally.deaths += u64::from(event.kind == EventKind::Died);
        let now = Instant::now();
        // The upper half of an incarnation is the boot epoch: a report about a former life is
        // correct.
        let runs =
            |truth: &&Truth| u64::from(truth.life) == event.incarnation >> 32 && !truth.ending;
        let Some(subject) = self.agents.get(&event.name).filter(runs) else { return };
        let touched = |truth: &Truth| truth.cut.affects(now, AFTER_ISOLATION);
        let is_cut = |name: &str| self.agents.get(name).is_some_and(touched);
        let accuser = event.by.as_deref().unwrap_or(by);
        let has_isolation = touched(subject) || is_cut(by) || is_cut(accuser);
        let age = now.saturating_duration_since(subject.since).as_secs();
        let tally = &mut self.tally;
        match (gone, has_isolation) {
            (false, false) => tally.suspicions += 1,
            (false, true) => {}
            (true, true) => tally.cut_deaths += 1,
            (true, false) => {
                tally.false_deaths += 1;
                let (name, kind, reason) = (&event.name, event.kind.as_str(), event.reason);
                tally.add_error(|| {
                    format!(
                        "{by} reports {name} {kind} by {accuser} ({reason:?}), \
                         but it has run for {age} s"
                    )
                });
            }
        }
    }
}

impl Tally {
    /// Keeps an error message, if there is room.
    fn add_error(&mut self, error: impl FnOnce() -> String) {
        if self.errors.len() < MAX_ERRORS {
            self.errors.push(error());
        }
    }
}
