//! The connections of a node, by the address of the peer.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quinn::Connection;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::error::Failure;
use crate::identity::certificate::Certificate;

/// Time for which the certificate of a peer is kept after its connection has ended. Its last
/// packets are handled within it.
pub(crate) const RETENTION: Duration = Duration::from_secs(10);
/// Lower and upper limit of the time without an answer after which this node opens another
/// connection. A peer that has restarted, or whose NAT port has changed, does not answer on the old
/// one.
const SILENCE: (Duration, Duration) = (Duration::from_millis(150), Duration::from_secs(2));
/// Time for which only the upper limit applies after a silent connection has answered. The path
/// was only congested, and further handshakes would keep it so.
const DELAY_MEMORY: Duration = Duration::from_secs(30);
/// Silence after which new streams are faster than the retransmissions of an old connection.
const LONG_OUTAGE: Duration = Duration::from_secs(5);
/// Time without another handshake after a peer has rejected this node's certificate.
const REFUSAL_PAUSE: Duration = Duration::from_millis(500);
/// Datagrams to one address that wait for a handshake.
const MAX_WAITING: usize = 16;
/// Maximum number of attempts, including those that have not begun. Peers report addresses, so many
/// may not answer. A further attempt replaces the oldest.
const MAX_ATTEMPTS: usize = 256;
/// Handshakes that this node works on at a time. If it started hundreds at once, as after the start
/// of a whole cluster, all of them could be too slow for their timeout.
const MAX_ACTIVE: usize = 4;

/// Progress of a handshake that this node started.
#[derive(Debug, Clone)]
pub(crate) enum Progress {
    Open,
    Connected(Connection),
    Failed(Arc<Failure>),
}

/// A handshake that this node started.
struct Attempt {
    number: u64,
    /// When the first packet was sent; `None` while it waits behind other handshakes.
    started: Option<Instant>,
    progress: watch::Sender<Progress>,
    /// Datagrams that wait for the connection.
    waiting: Vec<Bytes>,
    task: Option<AbortHandle>,
}

/// An established connection.
struct Established {
    connection: Connection,
    opened: Instant,
    /// Whether it is used only until a newer connection is open.
    is_retired: bool,
    last_used: Instant,
    /// UDP datagrams received on the connection, when it was last used.
    received: u64,
    /// When something was first sent after them.
    unanswered_since: Option<Instant>,
    /// Whether that silence has started a handshake.
    is_silent: bool,
}

/// The connections with one address.
#[derive(Default)]
struct Peer {
    /// The newest connection is used. Both peers may have connected at the same time, and each then
    /// uses another connection, so one older connection stays open.
    newest: Option<Established>,
    older: Option<Established>,
    /// The certificate of the peer, and when its last connection ended (`None` while one is open).
    certificate: Option<(Arc<Certificate>, Option<Instant>)>,
    /// When and why the peer rejected this node.
    refusal: Option<(Instant, Arc<Failure>)>,
    attempt: Option<Attempt>,
    /// When a silent connection has last answered.
    last_delay: Option<Instant>,
}

/// The way to an address: a connection, a handshake, or both.
pub(crate) struct Route {
    /// The connection to use.
    pub(crate) connection: Option<Connection>,
    /// The handshake to wait for. With a connection, the peer seems to have lost that one.
    pub(crate) handshake: Option<watch::Receiver<Progress>>,
}

/// The connections by address.
pub(crate) struct Connections {
    peers: HashMap<SocketAddr, Peer>,
    attempts: usize,
    last_attempt: u64,
    /// Attempts that have not begun, least recently used first. Some of them may be over.
    queue: Vec<(SocketAddr, u64)>,
    /// Number of handshakes that this node works on.
    active: usize,
    /// When the next handshake that is not urgent may begin.
    next_not_urgent: Instant,
    /// When this node last got another address.
    last_reset: Option<Instant>,
    /// Maximum number of peers with a connection.
    max: usize,
}

/// Returns the time in which a peer answers on a path that is not congested.
fn answer_time(connection: &Connection) -> Duration {
    (4 * connection.rtt()).clamp(SILENCE.0, SILENCE.1)
}

impl Established {
    fn new(connection: &Connection, now: Instant) -> Self {
        let received = connection.stats().udp_rx.datagrams;
        Self {
            connection: connection.clone(),
            opened: now,
            is_retired: false,
            last_used: now,
            received,
            unanswered_since: None,
            is_silent: false,
        }
    }

    /// Returns true if a packet has arrived since the connection was found silent.
    fn note_answers(&mut self) -> bool {
        let received = self.connection.stats().udp_rx.datagrams;
        if std::mem::replace(&mut self.received, received) == received {
            return false;
        }
        self.unanswered_since = None;
        std::mem::take(&mut self.is_silent)
    }

    /// Notes that the connection is used. Returns false if the peer did not answer for too long.
    fn touch(&mut self, now: Instant, last_delay: &mut Option<Instant>) -> bool {
        if self.note_answers() {
            *last_delay = Some(now);
        }
        self.last_used = now;
        let limit = match last_delay.is_some_and(|at| now - at < DELAY_MEMORY) {
            true => SILENCE.1,
            false => answer_time(&self.connection),
        };
        self.is_silent = now - *self.unanswered_since.get_or_insert(now) >= limit;
        !self.is_silent
    }
}

impl Peer {
    /// Returns true if the entry has nothing to keep.
    fn is_over(&self, now: Instant) -> bool {
        let ended = self.certificate.as_ref().map(|(_, ended)| *ended);
        let is_forgotten = match ended {
            Some(Some(ended)) => now - ended >= RETENTION,
            Some(None) => false,
            None => true,
        };
        let is_refused = self.refusal.as_ref().is_some_and(|(at, _)| now - *at < REFUSAL_PAUSE);
        is_forgotten && !is_refused && self.attempt.is_none()
    }

    fn end_attempt(&mut self, progress: Progress) -> Vec<Bytes> {
        let Some(attempt) = self.attempt.take() else { return Vec::new() };
        attempt.progress.send_replace(progress);
        attempt.waiting
    }

    fn close(&mut self, now: Instant, why: &[u8]) {
        for established in [self.newest.take(), self.older.take()].into_iter().flatten() {
            established.connection.close(0_u32.into(), why);
        }
        if let Some((_, ended)) = &mut self.certificate {
            ended.get_or_insert(now);
        }
    }
}

impl Connections {
    pub(crate) fn new(max: usize) -> Self {
        Self {
            peers: HashMap::new(),
            attempts: 0,
            last_attempt: 0,
            queue: Vec::new(),
            active: 0,
            next_not_urgent: Instant::now(),
            last_reset: None,
            max,
        }
    }

    /// Returns the way to an address. If the `datagram` has to wait for a handshake, it is stored.
    ///
    /// # Errors
    /// The peer has just rejected this node.
    pub(crate) fn route(
        &mut self,
        to: SocketAddr,
        datagram: Option<&[u8]>,
    ) -> Result<Route, Arc<Failure>> {
        let now = Instant::now();
        let peer = self.peers.entry(to).or_default();
        let mut connection = None;
        if let Some(established) = &mut peer.newest
            && established.connection.close_reason().is_none()
        {
            connection = Some(established.connection.clone());
            if established.touch(now, &mut peer.last_delay) && !established.is_retired {
                return Ok(Route { connection, handshake: None });
            }
        } else if let Some((at, failure)) = &peer.refusal
            && now - *at < REFUSAL_PAUSE
        {
            return Err(Arc::clone(failure));
        }
        if peer.attempt.is_none() {
            self.last_attempt += 1;
            self.attempts += 1;
        }
        let attempt = peer.attempt.get_or_insert_with(|| Attempt {
            number: self.last_attempt,
            started: None,
            progress: watch::Sender::new(Progress::Open),
            waiting: Vec::new(),
            task: None,
        });
        if attempt.started.is_none() {
            // The addresses that are used go first.
            let number = attempt.number;
            self.queue.retain(|(_, queued)| *queued != number);
            self.queue.push((to, number));
        }
        if let Some(datagram) = datagram
            && attempt.waiting.len() < MAX_WAITING
        {
            attempt.waiting.push(Bytes::copy_from_slice(datagram));
        }
        let handshake = Some(attempt.progress.subscribe());
        if self.attempts > MAX_ATTEMPTS
            && let Some((oldest, its_number)) =
                self.open_attempts().min_by_key(|(_, number)| *number)
        {
            self.give_up(oldest, its_number, "was given up: too many handshakes are open");
        }
        Ok(Route { connection, handshake })
    }

    /// Sets the task of a handshake, so that it ends with the attempt.
    pub(crate) fn set_task(&mut self, to: SocketAddr, attempt: u64, task: AbortHandle) {
        let open = self.peers.get_mut(&to).and_then(|peer| peer.attempt.as_mut());
        if let Some(open) = open.filter(|open| open.number == attempt) {
            open.task = Some(task);
        }
    }

    /// Returns the handshake to begin next, or `None` if enough are active. The most recently used
    /// goes first: the oldest ones may be for addresses that do not answer. Call
    /// [`release`](Self::release) when it needs no more work.
    pub(crate) fn next_attempt(&mut self) -> Option<(SocketAddr, u64)> {
        while self.active < MAX_ACTIVE {
            let (to, number) = self.queue.pop()?;
            let open = self.peers.get_mut(&to).and_then(|peer| peer.attempt.as_mut());
            // The peer may have connected meanwhile.
            if let Some(open) = open.filter(|open| open.number == number) {
                open.started = Some(Instant::now());
                self.active += 1;
                return Some((to, number));
            }
        }
        None
    }

    /// Makes room for another handshake.
    pub(crate) fn release(&mut self) {
        self.active -= 1;
    }

    /// Returns true if a datagram to this address needs no new handshake, or if one may begin. The
    /// next one may then begin after `pause`.
    pub(crate) fn may_connect(&mut self, to: SocketAddr, pause: Duration) -> bool {
        let peer = self.peers.get(&to);
        if peer.is_some_and(|peer| peer.newest.is_some() || peer.attempt.is_some()) {
            return true;
        }
        let now = Instant::now();
        // The former peers must learn the new address within the tolerated pause.
        let has_moved = self.last_reset.is_some_and(|at| now - at < RETENTION);
        if has_moved && self.certificate(to).is_some() {
            return true;
        }
        let is_due = self.next_not_urgent <= now;
        if is_due {
            self.next_not_urgent = now + pause;
        }
        is_due
    }

    /// Returns true if this node has started a handshake with an address within this time.
    pub(crate) fn has_started(&self, to: SocketAddr, within: Duration) -> bool {
        let attempt = self.peers.get(&to).and_then(|peer| peer.attempt.as_ref());
        let started = attempt.and_then(|attempt| attempt.started);
        started.is_some_and(|started| started.elapsed() < within)
    }

    fn open_attempts(&self) -> impl Iterator<Item = (SocketAddr, u64)> {
        self.peers.iter().filter_map(|(to, peer)| Some((*to, peer.attempt.as_ref()?.number)))
    }

    fn give_up(&mut self, to: SocketAddr, number: u64, why: &str) {
        if let Some(task) = self.peers.get(&to).and_then(|it| it.attempt.as_ref()?.task.as_ref()) {
            task.abort();
        }
        self.queue.retain(|(_, queued)| *queued != number);
        self.fail(to, number, Failure::new(std::io::ErrorKind::TimedOut, why));
    }

    /// Ends all connections and handshakes. Peers ignore their packets from another address.
    pub(crate) fn reset(&mut self) {
        self.last_reset = Some(Instant::now());
        self.close_if(|_| true, b"this node has another address");
        for (to, number) in self.open_attempts().collect::<Vec<_>>() {
            self.give_up(to, number, "was given up: this node has another address");
        }
    }

    /// Ends a handshake that this node started. The datagrams that wait for it are lost.
    pub(crate) fn fail(&mut self, to: SocketAddr, attempt: u64, failure: Failure) {
        let Some(peer) = self.peers.get_mut(&to) else { return };
        if peer.attempt.as_ref().is_some_and(|open| open.number == attempt) {
            peer.end_attempt(Progress::Failed(Arc::new(failure)));
            self.attempts -= 1;
        }
        self.remove_if_over(to);
    }

    /// Removes the entry of an address if it has nothing to keep.
    pub(crate) fn remove_if_over(&mut self, address: SocketAddr) {
        if self.peers.get(&address).is_some_and(|peer| peer.is_over(Instant::now())) {
            self.peers.remove(&address);
        }
    }

    /// Returns the connections with an address.
    pub(crate) fn with(&self, address: SocketAddr) -> Vec<Connection> {
        let both = self.peers.get(&address).into_iter().flat_map(|it| [&it.newest, &it.older]);
        both.flatten().map(|established| established.connection.clone()).collect()
    }

    /// Adds a connection, which is used from then on. Sends the datagrams that waited for it.
    /// Connections with other names are closed. Returns a connection that must be closed soon, if
    /// there are two newer ones.
    ///
    /// If `ends_attempt` is set, this node also gives up its own handshake with the peer.
    pub(crate) fn add(
        &mut self,
        connection: &Connection,
        certificate: &Arc<Certificate>,
        from: SocketAddr,
        ends_attempt: bool,
    ) -> Option<Connection> {
        let now = Instant::now();
        self.make_room(now);
        let peer = self.peers.entry(from).or_default();
        if let Some((other, _)) = &peer.certificate
            && other.names != certificate.names
        {
            peer.close(now, b"another member has this address");
        }
        peer.certificate = Some((Arc::clone(certificate), None));
        peer.refusal = None;
        if peer.newest.as_mut().is_some_and(Established::note_answers) {
            peer.last_delay = Some(now);
        }
        let previous = peer.newest.replace(Established::new(connection, now));
        let replaced = std::mem::replace(&mut peer.older, previous);
        if let Some(attempt) = &peer.attempt {
            self.attempts -= 1;
            if let Some(task) = attempt.task.as_ref().filter(|_| ends_attempt) {
                task.abort();
            }
        }
        for datagram in peer.end_attempt(Progress::Connected(connection.clone())) {
            // A datagram may be lost.
            let _ = connection.send_datagram(datagram);
        }
        replaced.map(|replaced| replaced.connection)
    }

    /// Returns the time in which the connection before `successor` answers, unless it is lost. Its
    /// pauses between retransmissions double, so the next one can be as long as its silence so far.
    pub(crate) fn predecessor_timeout(&self, successor: &Connection, from: SocketAddr) -> Duration {
        let since = self.peers.get(&from).and_then(|peer| peer.older.as_ref()?.unanswered_since);
        answer_time(successor)
            + since.map_or(Duration::ZERO, |since| since.elapsed().min(LONG_OUTAGE))
    }

    /// Closes the connection that `successor` has replaced, if it is still silent. Its streams then
    /// fail, and their users try again without waiting for a timeout.
    pub(crate) fn close_silent_predecessor(&mut self, successor: &Connection, from: SocketAddr) {
        if let Some(Peer { newest: Some(newest), older: Some(older), .. }) =
            self.peers.get_mut(&from)
            && newest.connection.stable_id() == successor.stable_id()
            && older.is_silent
            && !older.note_answers()
        {
            older.connection.close(0_u32.into(), b"only a newer connection answers");
        }
    }

    /// Notes that a connection has ended, and why if the peer rejected this node.
    pub(crate) fn remove(
        &mut self,
        connection: &Connection,
        from: SocketAddr,
        refusal: Option<Failure>,
    ) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        let is_it = |it: &mut Established| it.connection.stable_id() == connection.stable_id();
        if peer.newest.take_if(is_it).is_some() {
            peer.newest = peer.older.take();
        } else if peer.older.take_if(is_it).is_none() {
            return;
        }
        let now = Instant::now();
        if peer.newest.is_none()
            && let Some((_, ended)) = &mut peer.certificate
        {
            *ended = Some(now);
        }
        if let Some(refusal) = refusal {
            peer.refusal = Some((now, Arc::new(refusal)));
        }
    }

    /// Returns the certificate of the peer at an address. It is kept for some seconds after the end
    /// of its last connection.
    pub(crate) fn certificate(&self, peer: SocketAddr) -> Option<&Arc<Certificate>> {
        let (certificate, ended) = self.peers.get(&peer)?.certificate.as_ref()?;
        let is_kept = ended.is_none_or(|ended| ended.elapsed() < RETENTION);
        is_kept.then_some(certificate)
    }

    /// Closes the connections to peers that are no longer accepted.
    pub(crate) fn close_if(&mut self, is_rejected: impl Fn(&Certificate) -> bool, why: &[u8]) {
        let now = Instant::now();
        for peer in self.peers.values_mut() {
            if peer.certificate.as_ref().is_some_and(|(certificate, _)| is_rejected(certificate)) {
                peer.close(now, why);
            }
        }
    }

    /// Makes the next use of each connection from before this time open a new one. Returns them.
    pub(crate) fn retire(&mut self, before: Instant) -> Vec<Connection> {
        let all = self.peers.values_mut().flat_map(|peer| [&mut peer.newest, &mut peer.older]);
        let old = all.flatten().filter(|established| established.opened <= before);
        let retire = |established: &mut Established| {
            established.is_retired = true;
            established.connection.clone()
        };
        old.map(retire).collect()
    }

    /// Returns the number of peers with a connection.
    pub(crate) fn len(&self) -> usize {
        self.peers.values().filter(|peer| peer.newest.is_some()).count()
    }

    /// If there are too many entries, removes what is over. If that is not enough, closes the
    /// connection that was not used for the longest time.
    fn make_room(&mut self, now: Instant) {
        if self.peers.len() < self.max {
            return;
        }
        self.peers.retain(|_, peer| !peer.is_over(now));
        if self.len() < self.max {
            return;
        }
        let connected = self.peers.values_mut().filter(|peer| peer.newest.is_some());
        let oldest = connected.min_by_key(|peer| peer.newest.as_ref().map(|it| it.last_used));
        if let Some(peer) = oldest {
            peer.close(now, b"too many connections");
        }
    }
}
