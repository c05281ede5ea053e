//! Keeps the datagrams of identified peers that are no live members, until they are admitted.
//!
//! A newcomer sends queries and gossip before all members list it, and a returning member compares
//! views before it has refuted its death. Both would lose these messages at a selective node.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Instant;

use swim_core::{GossipMessage, MemberId};

use crate::env::Env;
use crate::guard::challenge::question::TIMEOUT;

/// Maximum number of peers. The oldest one makes room.
const MAX_APPLICANTS: usize = 256;
/// Maximum messages that wait, in all and for one peer. Further ones are dropped.
const MAX_WAITING: usize = 256;
const MAX_WAITING_PER_PEER: usize = 16;

/// An agent that has answered at an address. It counts until it can be asked again.
#[derive(Debug)]
struct Applicant {
    source: SocketAddr,
    name: MemberId,
    identified: Instant,
    /// Whether this node has asked for its record.
    is_asked: bool,
    waiting: Vec<GossipMessage>,
}

/// The peers that were identified a moment ago, oldest first.
#[derive(Debug, Default)]
pub(super) struct Applicants(VecDeque<Applicant>);

impl Applicants {
    /// Notes that the agent `name` has answered at `source`. It replaces another agent there.
    pub(super) fn insert(&mut self, source: SocketAddr, name: MemberId, now: Instant) {
        // A second question must neither drop the messages nor prolong their wait.
        if self.name_at(source, now) == Some(&name) {
            return;
        }
        self.0.retain(|it| it.source != source);
        if self.0.len() == MAX_APPLICANTS {
            self.0.pop_front();
        }
        let waiting = Vec::new();
        self.0.push_back(Applicant { source, name, identified: now, is_asked: false, waiting });
    }

    fn expire(&mut self, now: Instant) {
        while self.0.front().is_some_and(|it| now - it.identified >= TIMEOUT) {
            self.0.pop_front();
        }
    }

    fn at(&mut self, source: SocketAddr) -> Option<&mut Applicant> {
        self.0.iter_mut().find(|it| it.source == source)
    }

    pub(super) fn name_at(&mut self, source: SocketAddr, now: Instant) -> Option<&MemberId> {
        self.expire(now);
        self.at(source).map(|it| &it.name)
    }

    /// Marks the peer at `source` as asked for its record. Returns true only the first time.
    pub(super) fn take_question(&mut self, source: SocketAddr) -> bool {
        let Some(applicant) = self.at(source) else { return false };
        let is_first = !applicant.is_asked;
        applicant.is_asked = true;
        is_first
    }

    pub(super) fn add_waiting(&mut self, source: SocketAddr, messages: Vec<GossipMessage>) {
        let free = MAX_WAITING - self.waiting_count();
        if let Some(Applicant { waiting, .. }) = self.at(source) {
            let room = free.min(MAX_WAITING_PER_PEER - waiting.len());
            waiting.extend(messages.into_iter().take(room));
        }
    }

    fn waiting_count(&self) -> usize {
        self.0.iter().map(|it| it.waiting.len()).sum()
    }

    /// Takes the messages of a peer that is live now, with its source and its name.
    #[inline]
    pub(super) fn take_live(
        &mut self,
        env: &Env,
    ) -> Option<(SocketAddr, MemberId, Vec<GossipMessage>)> {
        self.expire(env.now);
        let mut all = self.0.iter_mut();
        let live = all.find(|it| !it.waiting.is_empty() && env.is_live(it.name.as_str()))?;
        Some((live.source, live.name.clone(), std::mem::take(&mut live.waiting)))
    }

    #[cfg(feature = "model")]
    pub(super) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("applicants", self.0.len(), MAX_APPLICANTS);
        visit("messages of applicants", self.waiting_count(), MAX_WAITING);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn applicants_are_bounded_and_expire() {
        let (mut applicants, now) = (Applicants::default(), Instant::now());
        let addr = |port: usize| SocketAddr::from(([10, 0, 0, 1], port as u16));
        for port in 0..=MAX_APPLICANTS {
            applicants.insert(addr(port), "a".into(), now);
            let message = GossipMessage::Notices { notices: Vec::new() };
            applicants.add_waiting(addr(port), vec![message; 2 * MAX_WAITING_PER_PEER]);
        }
        assert_eq!(applicants.waiting_count(), MAX_WAITING);
        assert_eq!(applicants.at(addr(1)).unwrap().waiting.len(), MAX_WAITING_PER_PEER);
        assert_eq!(applicants.name_at(addr(0), now), None);
        assert_eq!([1, 1].map(|port| applicants.take_question(addr(port))), [true, false]);
        assert_eq!(applicants.name_at(addr(1), now + TIMEOUT), None);
    }
}
