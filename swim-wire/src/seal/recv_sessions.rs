//! The sessions of other senders, each with its replay window.
//!
//! A session enters the table when its first packet has been authenticated, so peers without a key
//! cannot fill the table. Each start of any member adds sessions, and most are idle for ever after.
//! So only the recent ones have a window. Of the others, only the highest sequence number is kept,
//! and packets up to that are rejected.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::error::OpenError;
use super::header::Header;
use super::replay_window::ReplayWindow;

/// Key ID and session ID. Each pair has its own sequence numbers.
type Name = u128;

/// Maximum number of sessions with a replay window, about 190 bytes each. An overtaken packet is
/// rejected if about this many other sessions have sent between the later packet and its arrival.
const OPEN: usize = 1_024;
/// Number of closed sessions in a generation, about 35 bytes each. A closed session can be replayed
/// only after this many other sessions have been closed.
const GENERATION: usize = 150_000;
/// Sessions in one allocation. One list would move to a larger place again and again, and the places
/// that it left would stay in resident memory.
const PAGE: usize = 16;

/// The sessions of other senders.
#[derive(Debug)]
pub(super) struct RecvSessions {
    /// The sessions with a replay window, in pages.
    open: Vec<Vec<Session>>,
    /// Their positions, without the names. This table does move when it grows.
    index: HashTable<u32>,
    /// It has a random seed. SipHash would take a tenth of the time to decrypt a ping, and only a
    /// holder of the key can add names.
    hasher: FixedState,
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
        Self::with_room(OPEN, GENERATION)
    }

    fn with_room(room: usize, generation: usize) -> Self {
        let closed = Closed { newer: BTreeMap::new(), older: BTreeMap::new(), generation };
        Self {
            open: Vec::new(),
            index: HashTable::new(),
            hasher: FixedState::with_seed(RandomState::new().hash_one(())),
            hand: 0,
            closed,
            room,
        }
    }

    /// Number of sessions whose replays are detected.
    pub(super) fn len(&self) -> usize {
        self.index.len() + self.closed.len()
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

    /// Checks for a replay before the packet is decrypted. O(1) for a session with a window.
    pub(super) fn check(&self, header: &Header) -> Result<(), OpenError> {
        let name = name(header);
        match self.find(name) {
            Some(at) => session(&self.open, at).window.check(header.counter),
            None => self.closed.window(name).check(header.counter),
        }
    }

    /// Records an authenticated packet. It checks for a replay again, because another thread may
    /// have received the same packet. The hand may pass all sessions once.
    pub(super) fn take(&mut self, header: &Header) -> Result<(), OpenError> {
        let name = name(header);
        if let Some(at) = self.find(name) {
            let session = self.session_mut(at);
            session.heard = true;
            return session.window.take(header.counter);
        }
        let mut window = self.closed.window(name);
        window.take(header.counter)?;
        self.closed.remove(name);
        // `heard` is false, so that a session with one packet is replaced before active ones.
        self.enter(Session { name, window, heard: false });
        Ok(())
    }

    fn enter(&mut self, session: Session) {
        let len = self.index.len();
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
        self.closed.insert(old.name, old.window.highest());
    }

    /// Returns the index of a session without packets since the hand last passed. This is the clock
    /// algorithm (Corbato 1968), which approximates least recently used without an ordered list.
    fn quiet(&mut self) -> usize {
        loop {
            let at = self.hand;
            self.hand = (at + 1) % self.index.len();
            if !std::mem::take(&mut self.session_mut(at).heard) {
                return at;
            }
        }
    }
}

/// The highest sequence numbers of the sessions that were replaced. When the newer generation is
/// full, the older one is dropped. Unlike hash tables, B-trees grow without moving.
#[derive(Debug)]
struct Closed {
    newer: BTreeMap<Name, u32>,
    older: BTreeMap<Name, u32>,
    /// Maximum number of sessions in each.
    generation: usize,
}

impl Closed {
    fn len(&self) -> usize {
        self.newer.len() + self.older.len()
    }

    fn window(&self, name: Name) -> ReplayWindow {
        let highest = self.newer.get(&name).or_else(|| self.older.get(&name));
        ReplayWindow::from(highest.map_or(0, |it| u64::from(*it) + 1))
    }

    fn insert(&mut self, name: Name, highest: u32) {
        if self.newer.len() >= self.generation {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(name, highest);
    }

    fn remove(&mut self, name: Name) {
        self.newer.remove(&name);
        self.older.remove(&name);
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
                assert_eq!(sessions.index.len(), 4);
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
            assert!(sessions.index.len() <= 10 && sessions.index.len() == sessions.open[0].len());
            assert!(sessions.closed.len() <= 2 * 50);
        }
    }

    #[test]
    fn closed_session_outlasts_a_generation_of_others() {
        let mut sessions = RecvSessions::with_room(1, 5);
        for sender in 0..40 {
            sessions.take(&header(sender, u32::MAX)).unwrap();
            for earlier in sender.saturating_sub(6)..=sender {
                assert_eq!(sessions.check(&header(earlier, u32::MAX)), replayed(u32::MAX));
            }
        }
    }

    #[test]
    fn returning_sessions_displace_no_idle_one() {
        let mut sessions = RecvSessions::with_room(2, 8);
        (0..12).for_each(|sender| sessions.take(&header(sender, 0)).unwrap());
        for counter in 1..100 {
            (6..12).for_each(|sender| sessions.take(&header(sender, counter)).unwrap());
            assert_eq!(sessions.len(), 12);
        }
        assert_eq!(sessions.check(&header(0, 0)), replayed(0));
    }
}
