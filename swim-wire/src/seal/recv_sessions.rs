//! The sessions of other senders, each with its replay window.
//!
//! A session enters the table when its first packet has been authenticated, so peers without a key
//! cannot fill the table. When the table is full, a session without recent packets is replaced.
//! Only its next sequence number is kept, and packets below that are rejected.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher as _, RandomState};

use hashbrown::HashTable;

use super::error::OpenError;
use super::header::Header;
use super::replay_window::ReplayWindow;

/// Key ID and session ID. Each pair has its own sequence numbers.
type Name = u128;

/// Maximum number of sessions with a replay window, about 190 bytes each. Each sending member has
/// one session per carrier. With more members than this, reordered packets may be rejected.
const OPEN: usize = 16_384;
/// Maximum number of closed sessions whose next sequence number is kept, about 120 bytes each. A
/// closed session can be replayed only after this many other sessions have been closed.
const REMEMBERED: usize = 131_072;
/// Sessions in one allocation. Each start of any member adds a session, so one list would move to
/// a larger place again and again. The places that it left would stay in resident memory.
const PAGE: usize = 16;

/// The sessions of other senders.
#[derive(Debug)]
pub(super) struct RecvSessions {
    /// The sessions with a replay window, in pages.
    open: Vec<Vec<Session>>,
    /// Their positions, without the names. This table does move when it grows.
    index: HashTable<u32>,
    hasher: RandomState,
    /// Index of the next candidate for replacement.
    hand: usize,
    closed: Closed,
    /// Maximum number of sessions in `open`.
    room: usize,
}

#[derive(Debug)]
struct Session {
    name: Name,
    window: ReplayWindow,
    /// Whether a packet was received since the hand last passed.
    heard: bool,
}

impl RecvSessions {
    pub(super) fn new() -> Self {
        Self::with_room(OPEN, REMEMBERED)
    }

    fn with_room(room: usize, remembered: usize) -> Self {
        let closed =
            Closed { next: HashMap::new(), order: VecDeque::new(), times: 0, room: remembered };
        Self {
            open: Vec::new(),
            index: HashTable::new(),
            hasher: RandomState::new(),
            hand: 0,
            closed,
            room,
        }
    }

    /// Number of sessions with a replay window.
    pub(super) fn len(&self) -> usize {
        self.index.len()
    }

    fn find(&self, name: Name) -> Option<usize> {
        let has_name = |at: &u32| session(&self.open, *at as usize).name == name;
        self.index.find(self.hasher.hash_one(name), has_name).map(|at| *at as usize)
    }

    fn add_to_index(&mut self, at: usize) {
        let hash = |at: &u32| self.hasher.hash_one(session(&self.open, *at as usize).name);
        self.index.insert_unique(hash(&(at as u32)), at as u32, hash);
    }

    fn session_mut(&mut self, at: usize) -> &mut Session {
        &mut self.open[at / PAGE][at % PAGE]
    }

    /// Checks for a replay before the packet is decrypted. O(1).
    pub(super) fn check(&self, header: &Header) -> Result<(), OpenError> {
        let name = name(header);
        match self.find(name) {
            Some(at) => session(&self.open, at).window.check(header.counter),
            None => self.closed.window(name).check(header.counter),
        }
    }

    /// Records an authenticated packet. It checks for a replay again, because another thread may
    /// have received the same packet. Amortised O(1); the hand may pass all sessions once.
    pub(super) fn take(&mut self, header: &Header) -> Result<(), OpenError> {
        let name = name(header);
        if let Some(at) = self.find(name) {
            let session = self.session_mut(at);
            session.heard = true;
            return session.window.take(header.counter);
        }
        let mut window = self.closed.window(name);
        window.take(header.counter)?;
        // `heard` is false, so that a session with one packet is replaced before active ones.
        self.enter(Session { name, window, heard: false });
        Ok(())
    }

    fn enter(&mut self, session: Session) {
        let len = self.len();
        if len < self.room {
            if len.is_multiple_of(PAGE) {
                self.open.push(Vec::with_capacity(PAGE));
            }
            self.open[len / PAGE].push(session);
            self.add_to_index(len);
            return;
        }
        let at = self.quiet();
        let old = std::mem::replace(self.session_mut(at), session);
        let old_hash = self.hasher.hash_one(old.name);
        if let Ok(entry) = self.index.find_entry(old_hash, |it| *it as usize == at) {
            entry.remove();
        }
        self.add_to_index(at);
        self.closed.remember(old.name, old.window.next());
    }

    /// Returns the index of a session without packets since the hand last passed. This is the clock
    /// algorithm (Corbato 1968), which approximates least recently used without an ordered list.
    fn quiet(&mut self) -> usize {
        loop {
            let at = self.hand;
            self.hand = (at + 1) % self.len();
            if !std::mem::take(&mut self.session_mut(at).heard) {
                return at;
            }
        }
    }
}

/// The next sequence numbers of sessions that were replaced.
#[derive(Debug)]
struct Closed {
    /// By session: the next sequence number, and the time of the last entry in `order`.
    next: HashMap<Name, (u64, u64)>,
    /// Times at which sessions were replaced, the oldest first. A session that was replaced several
    /// times also has outdated entries.
    order: VecDeque<(u64, Name)>,
    /// Counts the replaced sessions; it serves as the time.
    times: u64,
    room: usize,
}

impl Closed {
    fn window(&self, name: Name) -> ReplayWindow {
        ReplayWindow::from(self.next.get(&name).map_or(0, |(next, _)| *next))
    }

    /// Records the next sequence number of a replaced session. Amortised O(1).
    ///
    /// A session that becomes active again keeps its entry here, with an outdated number. This is
    /// harmless, because open sessions are looked up first.
    fn remember(&mut self, name: Name, next: u64) {
        self.times += 1;
        self.next.insert(name, (next, self.times));
        self.order.push_back((self.times, name));
        while self.next.len() > self.room
            && let Some((time, oldest)) = self.order.pop_front()
        {
            if self.is_last(time, oldest) {
                self.next.remove(&oldest);
            }
        }
        if self.order.len() > 2 * self.room {
            let order = std::mem::take(&mut self.order);
            self.order =
                order.into_iter().filter(|(time, name)| self.is_last(*time, *name)).collect();
        }
    }

    /// Whether this entry of `order` is the latest one of the session.
    fn is_last(&self, time: u64, name: Name) -> bool {
        self.next.get(&name).is_some_and(|(_, last)| *last == time)
    }
}

fn session(pages: &[Vec<Session>], at: usize) -> &Session {
    &pages[at / PAGE][at % PAGE]
}

fn name(header: &Header) -> Name {
    let mut name = [0; 16];
    name[..4].copy_from_slice(&header.key.0);
    name[4..].copy_from_slice(&header.session.0);
    u128::from_be_bytes(name)
}

#[cfg(test)]
mod tests {
    use super::super::header::{Origin, SessionId};
    use super::super::key_id::KeyId;
    use super::*;

    fn header(sender: u16, counter: u32) -> Header {
        let session = SessionId::new(Origin([7; 10]), sender);
        Header { key: KeyId([1; 4]), session, counter }
    }

    fn replayed(counter: u32) -> Result<(), OpenError> {
        Err(OpenError::Replayed { counter })
    }

    #[test]
    fn sessions_have_separate_windows() {
        let mut sessions = RecvSessions::with_room(8, 8);
        for sender in 0..8 {
            assert_eq!(sessions.take(&header(sender, 3)), Ok(()));
        }
        assert_eq!(sessions.take(&header(2, 3)), replayed(3));
        assert_eq!(sessions.check(&header(2, 3)), replayed(3));
        assert_eq!(sessions.take(&header(2, 2)), Ok(()));
        let other = Header { key: KeyId([2; 4]), ..header(2, 2) };
        assert_eq!(sessions.take(&other), Ok(()));
    }

    #[test]
    fn idle_session_is_replaced_first() {
        for talkers in [[0, 1], [2, 3], [0, 3]] {
            let mut sessions = RecvSessions::with_room(4, 100);
            (0..4).for_each(|sender| sessions.take(&header(sender, 0)).unwrap());
            for counter in 1..50 {
                // Active sessions stay when a new one enters.
                talkers.iter().for_each(|it| sessions.take(&header(*it, counter)).unwrap());
                sessions.take(&header(100 + counter as u16, 0)).unwrap();
                assert_eq!(sessions.len(), 4);
                let stays = |it: &u16| sessions.find(name(&header(*it, 0))).is_some();
                assert!(talkers.iter().all(stays), "{talkers:?}");
            }
        }
    }

    #[test]
    fn growing_table_moves_no_session() {
        let mut sessions = RecvSessions::with_room(2_000, 0);
        let mut places = Vec::new();
        for sender in 0..1_000 {
            sessions.take(&header(sender, 0)).unwrap();
            places.push(std::ptr::from_ref(sessions.session_mut(sender.into())));
            let room: usize = sessions.open.iter().map(Vec::capacity).sum();
            assert!(room < sessions.len() + PAGE);
        }
        assert!(sessions.open.iter().flatten().map(std::ptr::from_ref).eq(places));
    }

    #[test]
    fn replaced_session_continues_without_replays() {
        let mut sessions = RecvSessions::with_room(2, 100);
        (0..=10).filter(|at| *at != 7).for_each(|at| sessions.take(&header(0, at)).unwrap());
        (1..20).for_each(|sender| sessions.take(&header(sender, 0)).unwrap());
        assert_eq!(sessions.index.len(), 2);
        for counter in 0..=10 {
            assert_eq!(sessions.check(&header(0, counter)), replayed(counter));
            assert_eq!(sessions.take(&header(0, counter)), replayed(counter));
        }
        assert_eq!(sessions.take(&header(0, 11)), Ok(()));
        // The same after a second replacement, with a higher sequence number.
        (20..40).for_each(|sender| sessions.take(&header(sender, 0)).unwrap());
        assert_eq!(sessions.take(&header(0, 11)), replayed(11));
        assert_eq!(sessions.take(&header(0, 12)), Ok(()));
    }

    #[test]
    fn latest_closed_session_is_kept_longest() {
        let mut sessions = RecvSessions::with_room(1, 3);
        (0..3).for_each(|sender| sessions.take(&header(sender, 0)).unwrap());
        // The first session becomes active again and is replaced again.
        sessions.take(&header(0, 1)).unwrap();
        (10..13).for_each(|sender| sessions.take(&header(sender, 0)).unwrap());
        assert_eq!(sessions.check(&header(0, 1)), replayed(1));
    }

    #[test]
    fn memory_is_bounded() {
        let mut sessions = RecvSessions::with_room(10, 50);
        for sender in 0..1_000 {
            sessions.take(&header(sender, 0)).unwrap();
            // Some replaced sessions become active again.
            let _ = sessions.take(&header(sender / 2, 1 + u32::from(sender)));
            assert!(sessions.len() <= 10 && sessions.len() == sessions.open[0].len());
            assert!(sessions.closed.next.len() <= 50 && sessions.closed.order.len() <= 100);
        }
    }

    #[test]
    fn outdated_entries_are_compacted_rarely() {
        let mut sessions = RecvSessions::with_room(1, 50);
        let (mut before, mut gone_through) = (0, 0);
        for number in 0..1_000 {
            sessions.take(&header(number % 40, u32::from(number / 40))).unwrap();
            let waiting = sessions.closed.order.len();
            gone_through += usize::from(waiting < before);
            before = waiting;
        }
        assert!((1..=1_000 / 50).contains(&gone_through), "{gone_through} times");
    }
}
