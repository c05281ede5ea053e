//! Passes the results of streams to the engine, as evidence for and against crashes.
//!
//! An address does not identify a member: a crashed one shares it with its successor until the
//! verdict.

use std::net::SocketAddr;

use super::GossipProtocol;
use super::action::GossipAction;
use crate::engine::{Connection, MemberIdx};

impl GossipProtocol {
    /// Handles the result of a stream to the member at `address`. With these reports, a crashed
    /// process is known within a second, and not only after the [tolerated
    /// pause](crate::Builder::tolerate_pause). Keep an idle stream to another member and report its
    /// close, and report each stream that was refused or answered.
    ///
    /// A close is ignored while several live members have the address.
    pub fn handle_connection(
        &mut self,
        address: SocketAddr,
        connection: Connection,
    ) -> Vec<GossipAction> {
        let members = self.members_at(address);
        if members.is_empty() || members.len() > 1 && connection == Connection::Closed {
            return Vec::new();
        }
        self.drive(|engine, now, out| {
            for member in members {
                match connection {
                    Connection::Accepted => engine.handle_unnamed_answer(now, member, out),
                    Connection::Received => engine.handle_unnamed_packet(now, member, out),
                    _ => engine.handle_connection(now, member, connection, out),
                }
            }
        })
    }

    /// Returns the live members that may be at an address, or else any member there.
    pub(super) fn members_at(&self, address: SocketAddr) -> Vec<MemberIdx> {
        let profiles = self.engine.profiles();
        let live = self.directory.live_at(profiles, &address);
        if live.is_empty() || address == self.local_record().address {
            return Vec::from_iter(self.directory.at(profiles, &address));
        }
        live
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{
        Clock as _, GossipMessage, MemberState, MemberUpdate, Options, Reason, SystemClock,
    };

    #[test]
    fn named_close_counts_at_a_shared_address() {
        let [own, shared] = [1, 2].map(|host| SocketAddr::from(([10, 0, 0, host], 7946)));
        let options = Options { seed: Some(1), events: true, ..Options::lan() };
        let mut node = GossipProtocol::builder("own".into(), own).options(options).build().unwrap();
        let start = SystemClock.now();
        node.set_time(start);
        node.handle_timeout(start);
        for name in ["old", "new"] {
            let update = MemberUpdate {
                id: name.into(),
                state: MemberState::Alive,
                incarnation: 0,
                address: Some(shared),
                metadata: Some([].into()),
            };
            node.handle_message(shared, GossipMessage::Gossip { updates: vec![update] });
            node.handle_connection_of(name, Connection::Accepted);
        }
        let mut actions = node.handle_connection_of("old", Connection::Closed);
        let mut crashed = Vec::new();
        for now in (0..100).map(|step| start + step * Duration::from_millis(10)) {
            node.set_time(now);
            actions.extend(node.handle_timeout(now));
            while let Some(action) = actions.pop() {
                match action {
                    GossipAction::Send { message: GossipMessage::Ping { seq, .. }, .. } => {
                        let ack = GossipMessage::Ack { seq, from: "new".into() };
                        actions.extend(node.handle_message(shared, ack));
                    }
                    GossipAction::Event(it) if it.reason == Reason::Crashed => {
                        crashed.push(it.member);
                    }
                    _ => {}
                }
            }
        }
        assert_eq!(crashed, ["old".into()]);
    }
}
