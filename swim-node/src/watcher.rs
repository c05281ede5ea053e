//! Notices a crash without waiting for a probe: each node keeps an idle stream to the next member
//! in the order of names. The host of a crashed process closes that stream.
//!
//! Members that crash together lose their watchers too. So after a close, the watch moves on, and
//! each neighbour that refuses it may have crashed as well. That counts only against a neighbour
//! that has accepted a stream before, so the node pings each one by stream once in its run.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::{Connection, Incarnation, Kind, Seq, has_restarted};

use crate::env::Env;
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
/// A watch that ends earlier counts as a failed attempt.
const STABLE: Duration = Duration::from_secs(10);
/// Time after a close in which the further neighbours may have no watcher. A silent neighbour holds
/// the watch up for half of it.
const UNWATCHED: Duration = Duration::from_secs(10);
/// The neighbours are chosen again when the members have not changed for the first time, but at
/// most the second time after a change. A cluster that starts would otherwise open many streams.
const SETTLING: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(2)];
/// Number of neighbours that are pinged at once, and the pause before the next ones.
const CHECKS: (usize, Duration) = (4, Duration::from_millis(250));
/// First and longest pause after a failed attempt. Each is four times the one before.
const PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(1_800)];
/// Pause after an attempt for which this process lacked a descriptor.
const SHORTAGE_PAUSE: Duration = Duration::from_secs(2);

/// One run of a following member.
struct Neighbour {
    address: SocketAddr,
    incarnation: Incarnation,
    has_answered: bool,
    /// Whether the ping of a check is under way.
    is_asked: bool,
    /// The earliest time of the next stream.
    retry_at: Instant,
    pause: Duration,
    /// Until then, a refusal can be a sign of a crash.
    unwatched_until: Instant,
}

impl Neighbour {
    fn is_run_of(&self, member: &MemberInfo) -> bool {
        self.address == member.address && !has_restarted(self.incarnation, member.incarnation)
    }

    fn back_off(&mut self, now: Instant) {
        self.retry_at = now + self.pause;
        self.pause = (self.pause * 4).min(PAUSES[1]);
    }

    fn needs_check(&self) -> bool {
        !self.has_answered && !self.is_asked
    }
}

/// The idle stream, or the attempt to get one.
struct Watch {
    stream: StreamId,
    address: SocketAddr,
    since: Instant,
    is_granted: bool,
}

/// The watch of this node, and its neighbours.
#[derive(Default)]
pub(crate) struct Watcher {
    neighbours: Vec<Neighbour>,
    /// The latest former neighbours. One that returns in the same run needs no second check.
    former: Vec<Neighbour>,
    watch: Option<Watch>,
    /// The first and the last change of the members since the neighbours were chosen.
    changes: Option<[Instant; 2]>,
    next_step: Option<Instant>,
    /// When this node last granted a watch to another member.
    last_grant: Option<Instant>,
}

impl Watcher {
    /// Notes that a member has joined, restarted or gone.
    pub(crate) fn note_change(&mut self, now: Instant) {
        self.changes.get_or_insert([now; 2])[1] = now;
    }

    /// Notes that another member watches this node.
    pub(crate) fn record_grant(&mut self, now: Instant) {
        self.last_grant = Some(now);
    }

    pub(crate) fn is_watched(&self, now: Instant) -> bool {
        self.last_grant.is_some_and(|granted| now < granted + WATCH_LIFETIME)
    }

    fn settled_at(&self) -> Option<Instant> {
        self.changes.map(|[first, last]| (last + SETTLING[0]).min(first + SETTLING[1]))
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.settled_at().into_iter().chain(self.next_step).min()
    }

    /// Opens the streams that are due.
    pub(crate) fn handle_timeout(&mut self, env: &Env, outbox: &mut Outbox, members: &Members) {
        let now = env.now;
        if self.next_timeout().is_none_or(|due| due > now) {
            return;
        }
        if self.settled_at().is_some_and(|due| due <= now) {
            self.choose_neighbours(outbox, members, now);
        }
        self.move_watch(env, outbox);
        let watched = self.watch.as_ref().map(|watch| watch.address);
        let is_due = |it: &&mut Neighbour| it.needs_check() && it.retry_at <= now;
        let others = self.neighbours.iter_mut().filter(|it| Some(it.address) != watched);
        for neighbour in others.filter(is_due).take(CHECKS.0) {
            let ping = Kind::Ping(Seq::StreamCheck, env.own_name()).write();
            neighbour.is_asked =
                outbox.ask_by_stream(neighbour.address, &[ping], Purpose::Check).is_some();
        }
        self.schedule(now + CHECKS.1);
    }

    fn choose_neighbours(&mut self, outbox: &mut Outbox, members: &Members, now: Instant) {
        self.changes = None;
        let mut former = std::mem::take(&mut self.neighbours);
        former.extend(self.former.drain(..).filter(|it| it.has_answered));
        for member in members.live_after_local().take(NEIGHBOURS) {
            if let Some(at) = former.iter().position(|it| it.is_run_of(member)) {
                self.neighbours.push(former.remove(at));
                continue;
            }
            // The watch at this address leads to an earlier run.
            if let Some(watch) = self.watch.take_if(|watch| watch.address == member.address) {
                outbox.streams.end(watch.stream, now);
            }
            self.neighbours.push(Neighbour {
                address: member.address,
                incarnation: member.incarnation,
                has_answered: false,
                is_asked: false,
                retry_at: now,
                pause: PAUSES[0],
                unwatched_until: now,
            });
        }
        former.truncate(NEIGHBOURS);
        self.former = former;
    }

    /// Asks the nearest possible neighbour for a watch, unless it has granted one recently.
    fn move_watch(&mut self, env: &Env, outbox: &mut Outbox) {
        let now = env.now;
        let is_watched =
            |it: &Neighbour| self.watch.as_ref().is_some_and(|w| w.address == it.address);
        let nearest = self.neighbours.iter().find(|it| is_watched(it) || it.retry_at <= now);
        let is_fresh = self.watch.as_ref().is_some_and(|watch| now < watch.since + RENEWAL);
        if nearest.is_some_and(is_watched) && is_fresh {
            return;
        }
        if let Some(former) = self.watch.take() {
            outbox.streams.end(former.stream, now);
        }
        let Some(&Neighbour { address, .. }) = nearest else { return };
        let ping = Kind::Ping(Seq::Watch, env.own_name()).write();
        let stream = outbox.ask_by_stream(address, &[ping], Purpose::Watch);
        self.watch = stream.map(|stream| Watch { stream, address, since: now, is_granted: false });
    }

    /// Sets the time of the next step, not before `earliest`.
    fn schedule(&mut self, earliest: Instant) {
        let watched = self.watch.as_ref().map(|watch| watch.address);
        let nearer = self.neighbours.iter().take_while(|it| Some(it.address) != watched);
        let unchecked =
            self.neighbours.iter().filter(|it| it.needs_check() && Some(it.address) != watched);
        let retries = nearer.chain(unchecked).map(|it| it.retry_at);
        let renewal = self.watch.as_ref().map(|watch| watch.since + RENEWAL);
        self.next_step = retries.chain(renewal).min().map(|due| due.max(earliest));
    }

    /// Handles the answer to a check or a watch. It `is_grant` if the stream stays open.
    pub(crate) fn handle_acceptance(&mut self, from: SocketAddr, is_grant: bool) {
        if let Some(neighbour) = self.neighbours.iter_mut().find(|it| it.address == from) {
            neighbour.has_answered = true;
        }
        if let Some(watch) = self.watch.as_mut().filter(|it| is_grant && it.address == from) {
            watch.is_granted = true;
            // This neighbour runs, and watches the further ones.
            let watched = self.neighbours.iter_mut().skip_while(|it| it.address != from);
            watched.for_each(|it| it.unwatched_until = watch.since);
        }
    }

    /// Returns true if this stream is to stay open.
    pub(crate) fn is_granted(&self, stream: StreamId) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.stream == stream && watch.is_granted)
    }

    /// Returns true for a neighbour that the watch has passed on its way from a recent close.
    fn has_lost_watcher(&self, address: SocketAddr, now: Instant) -> bool {
        let watched = self.watch.as_ref().map(|watch| watch.address);
        let mut passed = self.neighbours.iter().take_while(|it| Some(it.address) != watched);
        passed.any(|it| it.address == address && now < it.unwatched_until)
    }

    /// Handles the end of any stream, and returns what it shows about the member's process.
    pub(crate) fn handle_stream_end(
        &mut self,
        (id, stream): (StreamId, &OpenStream),
        failure: Option<&StreamFailure>,
        now: Instant,
    ) -> Option<Connection> {
        let watch = self.watch.take_if(|watch| watch.stream == id);
        let is_refused = failure.is_some_and(StreamFailure::is_refusal);
        let mut evidence = None;
        if is_refused && self.has_lost_watcher(stream.to, now) {
            evidence = Some(Connection::RefusedAfterClose);
        } else if is_refused {
            evidence = Some(Connection::Refused);
        }
        // The member itself closes an expired watch, which a paused node has not replaced.
        let is_fresh = |watch: &Watch| watch.is_granted && now < watch.since + WATCH_LIFETIME;
        if failure.is_none() && watch.as_ref().is_some_and(is_fresh) {
            evidence = Some(Connection::Closed);
            self.neighbours.iter_mut().for_each(|it| it.unwatched_until = now + UNWATCHED);
        }
        let is_own = matches!(stream.purpose, Purpose::Check | Purpose::Watch);
        if !is_own && !is_refused {
            return None;
        }
        if let Some(neighbour) = self.neighbours.iter_mut().find(|it| it.address == stream.to) {
            // Checks find out whether the firewall lets streams pass again.
            neighbour.has_answered &= !is_refused;
            if failure.is_some_and(StreamFailure::is_shortage) {
                // The neighbour has not failed, so its pauses do not grow.
                neighbour.pause = SHORTAGE_PAUSE;
            }
            match &watch {
                Some(watch) if watch.is_granted && now >= watch.since + STABLE => {
                    neighbour.pause = PAUSES[0];
                }
                Some(_) => neighbour.back_off(now),
                None if is_own => {
                    neighbour.is_asked = false;
                    if !neighbour.has_answered {
                        neighbour.back_off(now);
                    }
                }
                None => {}
            }
        }
        // The next neighbour may have crashed too, so the watch moves on at once.
        let earliest = if watch.is_some() { now } else { now + CHECKS.1 };
        self.schedule(self.next_step.map_or(earliest, |planned| planned.min(earliest)));
        evidence
    }
}
