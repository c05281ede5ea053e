//! Reports the results of streams to the protocol, as evidence for and against crashes.
//!
//! If the transport has a port for watches, only the streams to that port are evidence.

use std::net::SocketAddr;
use std::time::Instant;

use swim_core::{Connection, Seq};

use crate::node::NodeCore;
use crate::outbox::streams::{OpenStream, Purpose};
use crate::transport::{StreamFailure, StreamId};

impl NodeCore {
    /// Handles an open stream [to a port for watches](crate::OutboundStream::is_to_watch_port), at
    /// which the peer has proved `names`. Returns true if the stream is to stay open.
    pub fn handle_watch_port(&mut self, now: Instant, id: StreamId, names: &[String]) -> bool {
        self.input(now, |node| {
            let Some(&mut stream) = node.outbox.streams.get_mut(id) else { return false };
            let Self { env, watcher, .. } = node;
            if let (Some(watcher), Some(member)) =
                (watcher, env.proved_member_at(names, &stream.to))
            {
                if stream.purpose == Purpose::Watch {
                    watcher.handle_grant(stream.to, member.id.as_str(), Seq::LongGrant, env.now);
                }
                node.report_acceptance(&stream);
            }
            node.is_watch(id)
        })
    }

    /// Returns true if a member has agreed to leave this stream open.
    pub(super) fn is_watch(&self, id: StreamId) -> bool {
        self.watcher.as_ref().is_some_and(|watcher| watcher.is_granted(id))
    }

    pub(super) fn is_to_watch_port(&self, stream: &OpenStream) -> bool {
        self.outbox.streams.has_watch_port && stream.purpose.is_about_crashes()
    }

    fn is_evidence(&self, stream: &OpenStream) -> bool {
        self.watcher.is_some()
            && (!self.outbox.streams.has_watch_port || stream.purpose.is_about_crashes())
    }

    pub(super) fn report_acceptance(&mut self, stream: &OpenStream) {
        if self.is_evidence(stream) {
            self.report(stream.to, Connection::Accepted);
        }
    }

    pub(super) fn report_end(
        &mut self,
        id: StreamId,
        stream: &OpenStream,
        failure: Option<&StreamFailure>,
    ) {
        if stream.purpose == Purpose::Probe && failure.is_some_and(StreamFailure::is_shortage) {
            self.report(stream.to, Connection::NotOpened);
        }
        let is_evidence = self.is_evidence(stream);
        if let Some(watcher) = self.watcher.as_mut().filter(|_| is_evidence)
            && let Some(connection) =
                watcher.handle_stream_end(&self.env, self.view.members(), id, stream, failure)
        {
            self.report(stream.to, connection);
        }
    }

    /// Reports the pings that have found no stream, because they are no evidence of a failure.
    #[inline]
    pub(super) fn report_unsent_pings(&mut self) {
        while let Some(to) = self.outbox.streams.unsent_pings.pop() {
            self.report(to, Connection::NotOpened);
        }
    }

    /// Reports a packet, because frames, events and queries outweigh refusals too.
    #[inline]
    pub(super) fn report_packet(&mut self, from: SocketAddr) {
        if self.env.protocol.has_crash_evidence() {
            self.report(from, Connection::Received);
        }
    }

    fn report(&mut self, member: SocketAddr, connection: Connection) {
        self.env.actions.extend(self.env.protocol.handle_connection(member, connection));
    }
}
