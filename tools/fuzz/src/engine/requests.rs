//! Remembers the requests of a node and answers them. Their random numbers cannot be guessed.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Instant;

use swim_core::{GossipAction, GossipMessage, Hop, Notice, Said, Stamp, UserEvent, UserNotice};

use crate::choices::{self, addr, coordinate, decline, id, member, update};
use crate::source::Source;

/// Maximum messages to remember, and maximum queries.
const MAX_STORED: usize = 8;

/// The latest messages and queries that a node sent.
#[derive(Default)]
pub(super) struct SentRequests {
    sent: VecDeque<(SocketAddr, GossipMessage)>,
    queries: VecDeque<u64>,
}

impl SentRequests {
    /// Remembers the messages that a call sent.
    pub(super) fn record(&mut self, actions: &[GossipAction]) {
        for action in actions {
            if let GossipAction::Send { to, message } | GossipAction::SendByStream { to, message } =
                action
            {
                // These need no answer.
                if !matches!(message, GossipMessage::Ack { .. } | GossipMessage::Gossip { .. }) {
                    store(&mut self.sent, (*to, message.clone()));
                }
            }
        }
    }

    /// Remembers a query.
    pub(super) fn query(&mut self, number: u64) {
        store(&mut self.queries, number);
    }

    /// Creates an answer to a remembered message or query, and returns it with its sender.
    pub(super) fn answer(
        &self,
        source: &mut Source<'_>,
        now: Instant,
    ) -> Option<(SocketAddr, GossipMessage)> {
        let at = source.pick(self.sent.len() + self.queries.len())?;
        let Some((from, message)) = self.sent.get(at) else {
            let query = self.queries[at - self.sent.len()];
            return Some(query_answer(query, source));
        };
        let name = (0..choices::NODES).find(|&node| addr(node) == *from).map_or(id(0), id);
        let answer = match message {
            GossipMessage::Ping { seq, .. } if source.flag() => {
                GossipMessage::LocatedAck { seq: *seq, from: name, coordinate: coordinate(source) }
            }
            GossipMessage::Ping { seq, .. } => GossipMessage::Ack { seq: *seq, from: name },
            GossipMessage::PingReq { seq, target, .. } => match source.flag() {
                true => GossipMessage::Ack { seq: *seq, from: target.clone() },
                false => GossipMessage::Nack { seq: *seq, from: name },
            },
            GossipMessage::SyncRequest { .. } => {
                GossipMessage::Sync { members: source.list(6, |source| member(source, now)) }
            }
            GossipMessage::Digest { digest } if source.flag() => {
                GossipMessage::Digest { digest: digest.clone() }
            }
            GossipMessage::Digest { .. } | GossipMessage::Delta { .. } => GossipMessage::Delta {
                updates: source.list(6, update),
                wanted: source.list(6, |source| source.word() as u32),
            },
            GossipMessage::Fetch { stamps } | GossipMessage::Held { stamps, .. } => {
                complete_events(stamps, source)
            }
            GossipMessage::Notices { notices } => {
                GossipMessage::Fetch { stamps: notices.iter().map(|it| it.stamp).collect() }
            }
            GossipMessage::Recent { recent } => {
                let (above, upto) = (recent.above, recent.upto);
                GossipMessage::Held {
                    from: name,
                    above,
                    upto,
                    stamps: source.list(6, choices::stamp),
                }
            }
            other => other.clone(),
        };
        Some((*from, answer))
    }
}

fn store<T>(stored: &mut VecDeque<T>, new: T) {
    if stored.len() == MAX_STORED {
        stored.pop_front();
    }
    stored.push_back(new);
}

fn query_answer(query: u64, source: &mut Source<'_>) -> (SocketAddr, GossipMessage) {
    let from = source.below(choices::NODES);
    let answer = GossipMessage::QueryAnswer {
        query,
        from: id(from),
        to: id(0),
        relay: source.flag(),
        payload: source.flag().then(|| source.take(6).to_vec()),
        declined: source.flag().then(|| decline(source)),
    };
    (addr(from), answer)
}

/// Creates events with the requested IDs.
fn complete_events(stamps: &[Stamp], source: &mut Source<'_>) -> GossipMessage {
    let event = |stamp: &Stamp| {
        let payload = vec![0; source.below(256) * 12];
        let event = UserEvent { origin: id(1), name: "x".to_owned(), payload };
        let said = Said::Whole(UserNotice::Event(event.into()));
        Notice {
            stamp: *stamp,
            after: source.list(3, choices::stamp).into(),
            said,
            hop: Hop::default(),
        }
    };
    GossipMessage::Notices { notices: stamps.iter().take(6).map(event).collect() }
}
