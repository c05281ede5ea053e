//! Notices a crash without waiting for a probe: each node keeps an idle stream to the next member
//! in the order of names. The host of a crashed process closes that stream. A suspect cannot watch,
//! so the node then watches the member after it too.
//!
//! Members that crash together lose their watchers. So after a close, the watch moves on, and each
//! neighbour that refuses it may have crashed as well. That counts only against a neighbour that
//! has accepted a stream before, so the node pings each one by stream once in its run.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::{Connection, Incarnation, Kind, MemberState, Seq};

use crate::clock::earliest;
use crate::env::Env;
use crate::event::Event;
use crate::outbox::Outbox;
use crate::outbox::streams::{OpenStream, Purpose, WATCH_LIFETIME};
use crate::transport::{StreamFailure, StreamId};
use crate::view::member_info::MemberInfo;
use crate::view::members::Members;

/// Number of following members that a node knows to accept streams. In a longer run of crashed
/// members, the others are found as silent ones.
pub(crate) const NEIGHBOURS: usize = 16;
/// Age at which a watch is replaced. Load balancers and NATs drop idle connections without notice,
/// the strictest common ones after four minutes.
const RENEWAL: Duration = Duration::from_secs(180);
/// Age at which an agent of 0.3.0 closes a watch.
const SHORT_LIFETIME: Duration = Duration::from_secs(200);
/// A watch that ends earlier counts as a failed attempt.
const STABLE: Duration = Duration::from_secs(10);
/// Time after a close in which the further neighbours may have no watcher. A silent neighbour holds
/// the watch up for half of it.
const UNWATCHED: Duration = Duration::from_secs(10);
/// The rest of that time once a new watch is granted. A skipped neighbour is asked once more in it.
const AFTER_GRANT: Duration = Duration::from_secs(1);
/// The neighbours are chosen again when the members have not changed for the first time, but at
/// most the second time after a change. A cluster that starts would otherwise open many streams.
const SETTLING: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(2)];
/// Number of neighbours that are pinged at once, and the pause before the next ones.
const CHECKS: (usize, Duration) = (4, Duration::from_millis(250));
/// First and longest pause after a failed attempt. Each is four times the one before.
const PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(1_800)];
/// Longest pause for the next member, whose crash no other node would notice.
const NEAREST_PAUSE: Duration = Duration::from_secs(30);
/// Pause after an attempt for which this process lacked a descriptor.
const SHORTAGE_PAUSE: Duration = Duration::from_secs(2);

/// The earliest time of the next stream of one kind, and the pause if that fails too.
struct Backoff {
    retry_at: Instant,
    pause: Duration,
}

impl Backoff {
    fn new(now: Instant) -> Self {
        Self { retry_at: now, pause: PAUSES[0] }
    }

    fn record_failure(&mut self, now: Instant, failure: Option<&StreamFailure>) {
        if failure.is_some_and(StreamFailure::is_shortage) {
            self.retry_at = now + SHORTAGE_PAUSE;
        } else {
            self.retry_at = now + self.pause;
            self.pause = (self.pause * 4).min(PAUSES[1]);
        }
    }
}

/// One run of a following member.
struct Neighbour {
    address: SocketAddr,
    incarnation: Incarnation,
    is_suspect: bool,
    /// It stays open until its replacement is granted, because a member that hangs grants none.
    watch: Option<Watch>,
    has_answered: bool,
    /// Whether the ping of a check is under way.
    is_asked: bool,
    watches: Backoff,
    checks: Backoff,
    /// Until then, a refusal is a sign of a crash.
    unwatched_until: Instant,
}

impl Neighbour {
    fn new(member: &MemberInfo, now: Instant) -> Self {
        Self {
            address: member.address,
            incarnation: member.incarnation,
            is_suspect: false,
            watch: None,
            has_answered: false,
            is_asked: false,
            watches: Backoff::new(now),
            checks: Backoff::new(now),
            unwatched_until: now,
        }
    }

    fn is_run_of(&self, member: &MemberInfo) -> bool {
        self.address == member.address && !member.has_restarted_since(self.incarnation)
    }

    /// Returns when to ask for a watch. A suspect would hold up the others, so it is asked only
    /// while it may have crashed with another member.
    fn next_watch(&self, now: Instant, unwatched: Option<Instant>) -> Option<Instant> {
        let due = self.watch.map_or(now, |watch| watch.since + RENEWAL).max(self.watches.retry_at);
        let follows_close = unwatched.is_some_and(|until| due.max(now) < until);
        (!self.is_suspect || follows_close).then_some(due)
    }
}

/// An idle stream, or the attempt to get one.
#[derive(Clone, Copy)]
struct Watch {
    stream: StreamId,
    address: SocketAddr,
    since: Instant,
    /// The member closes the stream at this age, which is no sign of a crash.
    lifetime: Duration,
}

/// The watches of this node, and its neighbours.
#[derive(Default)]
pub(crate) struct Watcher {
    neighbours: Vec<Neighbour>,
    /// The latest former neighbours. One that returns in the same run needs no second check.
    former: Vec<Neighbour>,
    attempt: Option<Watch>,
    /// Watches that the next step closes.
    obsolete: Vec<Watch>,
    /// The first and the last change of the members since the neighbours were chosen.
    changes: Option<[Instant; 2]>,
    next_step: Option<Instant>,
    /// Until then, further neighbours may have crashed with the one that last closed a watch.
    unwatched_until: Option<Instant>,
    /// When this node last granted a watch to another member.
    last_grant: Option<Instant>,
}

impl Watcher {
    /// Notes that a member has joined, restarted or gone.
    pub(crate) fn note_change(&mut self, now: Instant) {
        self.changes.get_or_insert([now; 2])[1] = now;
    }

    /// Notes that the member at this address has become suspect or alive.
    pub(crate) fn note_state(&mut self, address: SocketAddr, now: Instant) {
        if self.neighbours.iter().any(|it| it.address == address) {
            self.note_change(now);
        }
    }

    /// Notes that another member watches this node.
    pub(crate) fn record_grant(&mut self, now: Instant) {
        self.last_grant = Some(now);
    }

    /// Returns true if a member has asked for a watch since the last one was due for renewal.
    pub(crate) fn is_watched(&self, now: Instant) -> bool {
        self.last_grant.is_some_and(|granted| now < granted + RENEWAL + STABLE)
    }

    fn settled_at(&self) -> Option<Instant> {
        self.changes.map(|[first, last]| (last + SETTLING[0]).min(first + SETTLING[1]))
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        earliest([self.settled_at(), self.next_step])
    }

    /// Opens and closes the streams that are due.
    pub(crate) fn handle_timeout(&mut self, env: &mut Env, outbox: &mut Outbox, members: &Members) {
        let now = env.now;
        if self.next_timeout().is_none_or(|due| due > now) {
            return;
        }
        if self.settled_at().is_some_and(|due| due <= now) {
            self.choose_neighbours(members, now);
        }
        self.close_needless_watches(env, outbox);
        self.ask_for_watch(env, outbox);
        for neighbour in self.unchecked().filter(|it| it.checks.retry_at <= now).take(CHECKS.0) {
            let ping = Kind::Ping(Seq::StreamCheck, env.own_name()).write();
            neighbour.is_asked =
                outbox.ask_by_stream(neighbour.address, &[ping], Purpose::Check).is_some();
        }
        self.schedule(now);
    }

    fn choose_neighbours(&mut self, members: &Members, now: Instant) {
        self.changes = None;
        let mut former = std::mem::take(&mut self.neighbours);
        former.extend(self.former.drain(..).filter(|it| it.has_answered));
        for member in members.live_after_local().take(NEIGHBOURS) {
            // A crashed member shares its address with its successor until the verdict. Streams
            // name only the address, so a second neighbour there would be asked without end.
            if self.neighbours.iter().any(|it| it.address == member.address) {
                continue;
            }
            let mut neighbour = match former.iter().position(|it| it.is_run_of(member)) {
                Some(at) => former.remove(at),
                None => {
                    // An attempt at this address may lead to an earlier run.
                    self.obsolete.extend(self.attempt.take_if(|it| it.address == member.address));
                    Neighbour::new(member, now)
                }
            };
            neighbour.is_suspect = member.state == MemberState::Suspect;
            self.neighbours.push(neighbour);
        }
        self.obsolete.extend(former.iter_mut().filter_map(|it| it.watch.take()));
        former.truncate(NEIGHBOURS);
        self.former = former;
    }

    /// Returns how many neighbours need a watch of this node: those up to the first one that has
    /// granted a watch and can watch the next.
    fn count_to_watch(&self) -> usize {
        let last = self.neighbours.iter().position(|it| it.watch.is_some() && !it.is_suspect);
        last.map_or(self.neighbours.len(), |last| last + 1)
    }

    fn close_needless_watches(&mut self, env: &mut Env, outbox: &mut Outbox) {
        let needed = self.count_to_watch();
        let further = self.neighbours[needed..].iter_mut().filter_map(|it| it.watch.take());
        for watch in self.obsolete.drain(..).chain(further) {
            outbox.streams.end(watch.stream, env.now);
            env.events.push_back(Event::CloseWatch(watch.stream));
        }
    }

    /// Asks the nearest neighbour whose watch is due.
    fn ask_for_watch(&mut self, env: &Env, outbox: &mut Outbox) {
        let (now, unwatched, needed) = (env.now, self.unwatched_until, self.count_to_watch());
        let is_due =
            |it: &&mut Neighbour| it.next_watch(now, unwatched).is_some_and(|at| at <= now);
        let nearest = self.neighbours[..needed].iter_mut().find(is_due);
        let Some(neighbour) = nearest.filter(|_| self.attempt.is_none()) else { return };
        let (address, ping) = (neighbour.address, Kind::Ping(Seq::Watch, env.own_name()).write());
        let Some(stream) =
            outbox.ask_by_stream(address, &[ping, env.ticket(address)], Purpose::Watch)
        else {
            return neighbour.watches.record_failure(now, None);
        };
        self.attempt = Some(Watch { stream, address, since: now, lifetime: SHORT_LIFETIME });
        neighbour.unwatched_until = unwatched.unwrap_or(now);
    }

    /// Returns the neighbours that are not known to accept streams, and have no stream open.
    fn unchecked(&mut self) -> impl Iterator<Item = &mut Neighbour> {
        let asked = self.attempt.map(|attempt| attempt.address);
        let is_idle = move |it: &Neighbour| it.watch.is_none() && Some(it.address) != asked;
        self.neighbours.iter_mut().filter(move |it| !it.has_answered && !it.is_asked && is_idle(it))
    }

    /// Sets the time of the next step. The end of an attempt causes one too.
    fn schedule(&mut self, now: Instant) {
        let needed = if self.attempt.is_some() { 0 } else { self.count_to_watch() };
        let to_watch = self.neighbours[..needed].iter();
        let watch = to_watch.filter_map(|it| it.next_watch(now, self.unwatched_until)).min();
        let check = self.unchecked().map(|it| it.checks.retry_at).min();
        self.next_step = watch.into_iter().chain(check).min().map(|due| due.max(now + CHECKS.1));
    }

    fn step_by(&mut self, latest: Instant) {
        self.next_step = Some(self.next_step.map_or(latest, |planned| planned.min(latest)));
    }

    /// Handles the answer to a check or a watch, which has the number `seq`.
    pub(crate) fn handle_acceptance(&mut self, from: SocketAddr, seq: Seq, now: Instant) {
        let Some(neighbour) = self.neighbours.iter_mut().find(|it| it.address == from) else {
            return;
        };
        neighbour.has_answered = true;
        neighbour.checks = Backoff::new(now);
        let is_grant = matches!(seq, Seq::Grant | Seq::LongGrant);
        if let Some(mut watch) = self.attempt.take_if(|it| is_grant && it.address == from) {
            if seq == Seq::LongGrant {
                watch.lifetime = WATCH_LIFETIME;
            }
            if let Some(former) = neighbour.watch.replace(watch) {
                self.obsolete.push(former);
                neighbour.watches = Backoff::new(now);
            }
            neighbour.unwatched_until = now;
            self.unwatched_until = self.unwatched_until.min(Some(now + AFTER_GRANT));
            self.step_by(now);
        }
    }

    /// Returns true if this stream is to stay open.
    pub(crate) fn is_granted(&self, stream: StreamId) -> bool {
        self.neighbours.iter().any(|it| it.watch.is_some_and(|watch| watch.stream == stream))
    }

    /// Handles the end of any stream, and returns what it shows about the member's process.
    pub(crate) fn handle_stream_end(
        &mut self,
        id: StreamId,
        stream: &OpenStream,
        failure: Option<&StreamFailure>,
        now: Instant,
    ) -> Option<Connection> {
        let is_refused = failure.is_some_and(StreamFailure::is_refusal);
        let was_attempt = self.attempt.take_if(|attempt| attempt.stream == id).is_some();
        if stream.purpose == Purpose::Watch {
            // The next neighbour may have crashed too, so the watch moves on at once.
            self.step_by(now);
        } else if stream.purpose == Purpose::Check || is_refused {
            self.step_by(now + CHECKS.1);
        }
        if let Some(nearest) = self.neighbours.first_mut() {
            nearest.watches.pause = nearest.watches.pause.min(NEAREST_PAUSE);
        }
        let Some(neighbour) = self.neighbours.iter_mut().find(|it| it.address == stream.to) else {
            return is_refused.then_some(Connection::Refused);
        };
        if let Some(watch) = neighbour.watch.take_if(|watch| watch.stream == id) {
            match now < watch.since + STABLE {
                true => neighbour.watches.record_failure(now, None),
                false => neighbour.watches = Backoff::new(now),
            }
            let is_sign = failure.is_none() && now < watch.since + watch.lifetime;
            if is_sign {
                self.unwatched_until = Some(now + UNWATCHED);
            }
            return is_sign.then_some(Connection::Closed);
        }
        // Checks find out whether a firewall lets streams pass again. They also get the refusal of
        // a member that ended during an attempt, if a restarted one before it takes the watch.
        if is_refused || was_attempt && now < neighbour.unwatched_until {
            neighbour.has_answered = false;
        }
        if was_attempt {
            neighbour.watches.record_failure(now, failure);
        } else if stream.purpose == Purpose::Check {
            neighbour.is_asked = false;
            if !neighbour.has_answered {
                neighbour.checks.record_failure(now, failure);
            }
        }
        match now < neighbour.unwatched_until {
            true => is_refused.then_some(Connection::RefusedAfterClose),
            false => is_refused.then_some(Connection::Refused),
        }
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(
        watcher: Option<&Self>,
        visit: &mut dyn FnMut(&'static str, usize, usize),
    ) {
        visit("watch neighbours", watcher.map_or(0, |it| it.neighbours.len()), NEIGHBOURS);
        visit("former watch neighbours", watcher.map_or(0, |it| it.former.len()), NEIGHBOURS);
    }
}
