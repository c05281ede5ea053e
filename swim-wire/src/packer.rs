//! Turns the actions of `swim-core` into packets, and chooses datagram or stream for each.
//!
//! A driver without streams gets long lists in parts. Each part is a valid message of its own, so
//! nothing is reassembled, and anti-entropy repairs a lost one.

use std::fmt;
use std::net::SocketAddr;

use bytes::BytesMut;
use swim_core::{
    Accusation, Digest, GossipAction, GossipMessage, MemberUpdate, MessageRef, Notice, Said,
    UserNotice,
};

use crate::codec::Codec;

/// A packet that a [`Packer`] has made.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Packet {
    /// The destination.
    pub to: SocketAddr,
    /// The encoded packet. On a stream, write [its length](crate::encode_frame_header) first.
    pub bytes: BytesMut,
    /// True if the packet needs a stream of its own. Write the packet, shut down the write half,
    /// and read one packet as the answer. The peer closes the stream if it has no answer.
    pub by_stream: bool,
}

/// Packs the messages in the actions of [`GossipProtocol`](swim_core::GossipProtocol), by the rules
/// that the nodes of `swim-cluster` expect.
///
/// ```
/// use swim_core::GossipProtocol;
/// use swim_wire::{Packer, ProtobufCodec};
///
/// let codec = ProtobufCodec::new("swim")?;
/// let mut core = GossipProtocol::builder("b".into(), "10.0.0.2:7946".parse()?).build()?;
/// let actions = core.bootstrap(vec!["10.0.0.1:7946".parse()?]);
///
/// // The answer to a join can be long, so the request goes by stream if there are streams.
/// let packets = Packer::new(&codec, 1_232).pack(&actions);
/// assert!(packets.len() == 1 && packets[0].by_stream);
/// let packets = Packer::new(&codec, 1_232).without_streams().pack(&actions);
/// assert!(packets.len() == 1 && !packets[0].by_stream);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// `examples/bare.rs` in the repository is a whole driver.
#[derive(Clone, Copy)]
pub struct Packer<'c> {
    codec: &'c dyn Codec,
    max_datagram: usize,
    /// Bytes of messages that fit into a datagram.
    room: usize,
    has_streams: bool,
}

/// The message in an action.
struct Outgoing<'a> {
    to: SocketAddr,
    message: &'a GossipMessage,
    needs_stream: bool,
}

impl<'a> Outgoing<'a> {
    fn of(action: &'a GossipAction) -> Option<Self> {
        use GossipMessage::{Fetch, Held, Reachability, SyncRequest};
        match action {
            GossipAction::Send { to, message } => {
                // The source of a datagram can be forged, so nodes give it no long answer.
                let needs_stream = matches!(
                    message,
                    SyncRequest { .. } | Fetch { .. } | Held { .. } | Reachability { .. }
                );
                Some(Self { to: *to, message, needs_stream })
            }
            GossipAction::SendByStream { to, message } => {
                Some(Self { to: *to, message, needs_stream: true })
            }
            _ => None,
        }
    }

    /// Returns true if `next` belongs into the same packet. An `Evidence` refers to the `Gossip`
    /// before it, and a `SyncRequest` follows the record of its sender.
    fn is_continued_by(&self, next: &Self) -> bool {
        use GossipMessage::{Evidence, Gossip, SyncRequest};
        self.to == next.to
            && matches!(self.message, Gossip { .. } | Evidence { .. })
            && matches!(next.message, Evidence { .. } | SyncRequest { .. })
    }
}

impl<'c> Packer<'c> {
    /// Creates a packer for a driver with streams, whose datagrams have at most `max_datagram`
    /// bytes.
    ///
    /// Pass [`Options::datagram_budget`](swim_core::Options::datagram_budget), which is 1,232 by
    /// default. UDP allows more, but many networks lose datagrams that they must fragment.
    pub fn new(codec: &'c dyn Codec, max_datagram: usize) -> Self {
        let mut envelope = BytesMut::new();
        codec.start(&mut envelope);
        let room = max_datagram.saturating_sub(envelope.len());
        Self { codec, max_datagram, room, has_streams: true }
    }

    /// Packs for a driver that has only datagrams. Long lists of members are divided.
    ///
    /// A single record, user event or answer that exceeds a datagram cannot be divided. Its packet
    /// still has [`Packet::by_stream`], and the driver drops it. A lost event also delays the next
    /// ones. **So set [`event_limit`](swim_core::Options::event_limit) to the room in a datagram**,
    /// which is 256 bytes less than its size. The sender of a longer event then gets an error.
    ///
    /// ```
    /// use swim_core::{GossipProtocol, Options};
    ///
    /// let options = Options { event_limit: 1_232 - 256, ..Options::lan() };
    /// let builder = GossipProtocol::builder("a".into(), "10.0.0.1:7946".parse()?);
    /// assert!(builder.options(options).build()?.send_event("long", [0; 2_000]).is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// Use this on all members or on none. Members with streams, such as the nodes of
    /// `swim-cluster`, send only the first part of a long list by datagram. Among them, a member
    /// without streams learns the others slowly. It may never list all of over 250 members.
    #[must_use]
    pub fn without_streams(mut self) -> Self {
        self.has_streams = false;
        self
    }

    /// Returns the packets for all messages in `actions`, in their order. Consecutive messages to
    /// one address share a packet where they can. Actions without a message are skipped.
    pub fn pack(&self, actions: &[GossipAction]) -> Vec<Packet> {
        use GossipMessage::{Evidence, Gossip, Notices};
        let outgoing: Vec<_> = actions.iter().filter_map(Outgoing::of).collect();
        let mut packets = Vec::new();
        for group in outgoing.chunk_by(Outgoing::is_continued_by) {
            let to = group[0].to;
            let messages: Vec<_> = group.iter().map(|it| MessageRef::from(it.message)).collect();
            let needs_stream = self.has_streams && group.iter().any(|it| it.needs_stream);
            if needs_stream || self.fits(&messages) {
                self.append(&mut packets, to, &messages, needs_stream);
                continue;
            }
            let mut send = |part: &[MessageRef<'_>]| {
                self.append(&mut packets, to, part, !self.fits(part));
            };
            match (group[0].message, group.get(1).map(|it| it.message)) {
                (Notices { notices }, _) => self.divide_events(notices, &mut |it| send(&[it])),
                _ if self.has_streams => send(&messages),
                (Gossip { updates }, Some(Evidence { ages, accusations })) => {
                    self.divide_gossip(updates, ages, accusations, &mut send);
                    messages[2..].chunks(1).for_each(send);
                }
                _ => group.iter().for_each(|it| self.divide(it.message, &mut |it| send(&[it]))),
            }
        }
        packets
    }

    /// Removes the messages to `source` from `actions`, and returns them as one packet.
    ///
    /// Call this before [`pack`](Self::pack) if the actions answer a packet on a stream that a peer
    /// has opened from `source`. Write the result to that stream, because nobody listens at the
    /// port of `source`. Without a result, close the stream.
    pub fn take_answer(
        &self,
        source: SocketAddr,
        actions: &mut Vec<GossipAction>,
    ) -> Option<BytesMut> {
        let mut packets = Vec::new();
        actions.retain(|action| match Outgoing::of(action) {
            Some(Outgoing { to, message, .. }) if to == source => {
                self.append(&mut packets, to, &[message.into()], true);
                false
            }
            _ => true,
        });
        packets.pop().map(|packet| packet.bytes)
    }

    fn len(&self, messages: &[MessageRef<'_>]) -> usize {
        messages.iter().map(|message| self.codec.encoded_len_ref(*message)).sum()
    }

    fn fits(&self, messages: &[MessageRef<'_>]) -> bool {
        self.len(messages) <= self.room
    }

    /// Appends messages to the last packet, or to a new one if they cannot share it.
    fn append(
        &self,
        packets: &mut Vec<Packet>,
        to: SocketAddr,
        messages: &[MessageRef<'_>],
        by_stream: bool,
    ) {
        let can_share = |last: &Packet| {
            let has_room = || last.bytes.len() + self.len(messages) <= self.max_datagram;
            last.to == to && last.by_stream == by_stream && (by_stream || has_room())
        };
        if !packets.last().is_some_and(can_share) {
            let mut bytes = BytesMut::new();
            self.codec.start(&mut bytes);
            packets.push(Packet { to, bytes, by_stream });
        }
        if let Some(packet) = packets.last_mut() {
            messages.iter().for_each(|it| self.codec.append_ref(*it, &mut packet.bytes));
        }
    }

    /// Sends user events in several datagrams. Nodes check the port of their sender, which a stream
    /// does not show. So a long event is announced, and the receiver fetches it.
    fn divide_events(&self, events: &[Notice<UserNotice>], send: &mut dyn FnMut(MessageRef<'_>)) {
        let mut events = events.to_vec();
        for event in &mut events {
            let notices = std::slice::from_ref(event);
            if self.has_streams && !self.fits(&[MessageRef::Notices { notices }]) {
                event.said = Said::Announced(event.body_len());
            }
        }
        self.parts(&events, |notices| MessageRef::Notices { notices }).for_each(send);
    }

    /// Sends each update with its own part of the evidence. Without that, every member that passes
    /// on a suspicion would count as a confirmation.
    fn divide_gossip(
        &self,
        updates: &[MemberUpdate],
        ages: &[u8],
        accusations: &[Accusation],
        send: &mut dyn FnMut(&[MessageRef<'_>]),
    ) {
        for (index, update) in updates.chunks(1).enumerate() {
            let own = accusations.iter().filter(|it| usize::from(it.update) == index);
            let accusations: Vec<_> =
                own.map(|it| Accusation { update: 0, ..it.clone() }).collect();
            let ages = ages.get(index..=index).unwrap_or_default();
            let gossip = MessageRef::Gossip { updates: update.into() };
            let both = [gossip, MessageRef::Evidence { ages, accusations: &accusations }];
            let has_evidence = !ages.is_empty() || !accusations.is_empty();
            send(if has_evidence && self.fits(&both) { &both } else { &both[..1] });
        }
    }

    /// Sends a message in parts that fit into datagrams.
    fn divide(&self, message: &GossipMessage, send: &mut dyn FnMut(MessageRef<'_>)) {
        match message {
            _ if self.fits(&[message.into()]) => send(message.into()),
            GossipMessage::Gossip { updates } => {
                self.parts(updates, |part| MessageRef::Gossip { updates: part.into() })
                    .for_each(send);
            }
            GossipMessage::Sync { members } => {
                self.parts(members, |part| MessageRef::Sync { members: part.into() })
                    .for_each(send);
            }
            GossipMessage::Delta { updates, wanted } => {
                let none = updates[..0].into();
                self.parts(updates, |part| MessageRef::Delta { updates: part.into(), wanted: &[] })
                    .chain(self.parts(wanted, |wanted| MessageRef::Delta { updates: none, wanted }))
                    .for_each(send);
            }
            GossipMessage::Fetch { stamps } => {
                self.parts(stamps, |stamps| MessageRef::Fetch { stamps }).for_each(send);
            }
            // The receiver answers with the events that a part lacks, so one part is enough.
            GossipMessage::Held { from, above, upto, stamps } => {
                let (from, above, upto) = (from.as_str(), *above, *upto);
                let mut parts =
                    self.parts(stamps, |stamps| MessageRef::Held { from, above, upto, stamps });
                send(parts.next().unwrap_or(message.into()));
            }
            GossipMessage::Digest { digest } => {
                send(MessageRef::Digest { digest: &self.shorten(digest.clone()) });
            }
            _ => send(message.into()),
        }
    }

    /// Returns messages with as many consecutive items as fit into a datagram, and at least one.
    fn parts<'a, T>(
        &self,
        mut items: &'a [T],
        message: impl Fn(&'a [T]) -> MessageRef<'a>,
    ) -> impl Iterator<Item = MessageRef<'a>> {
        std::iter::from_fn(move || {
            let all = items;
            // An item takes at least one byte.
            let count = highest(all.len().min(self.room), |it| self.fits(&[message(&all[..it])]));
            let part;
            (part, items) = all.split_at_checked(count.max(1))?;
            Some(message(part))
        })
    }

    /// Returns a digest that fits into a datagram. It shows less of what the sender has, so the
    /// receiver may answer with some records that the sender has already.
    fn shorten(&self, digest: Digest) -> Digest {
        let fits = |digest: &Digest| self.fits(&[MessageRef::Digest { digest }]);
        match &digest {
            _ if fits(&digest) => digest,
            // The hash of a bucket is the sum of the hashes of its halves.
            Digest::Buckets { hashes } if hashes.len() > 1 => {
                let sum = |pair: &[u64]| pair.iter().copied().fold(0, u64::wrapping_add);
                self.shorten(Digest::Buckets { hashes: hashes.chunks(2).map(sum).collect() })
            }
            Digest::Versions { of, buckets, versions } => {
                let first = |count: usize| Digest::Versions {
                    of: *of,
                    buckets: buckets.clone(),
                    versions: versions[..count].to_vec(),
                };
                first(highest(versions.len(), |count| fits(&first(count))))
            }
            _ => digest,
        }
    }
}

impl fmt::Debug for Packer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Packer")
            .field("max_datagram", &self.max_datagram)
            .field("has_streams", &self.has_streams)
            .finish_non_exhaustive()
    }
}

/// Returns the highest count up to `max` that fits, or 0. All lower counts must fit too.
fn highest(max: usize, fits: impl Fn(usize) -> bool) -> usize {
    let (mut low, mut high) = (0, max);
    while low < high {
        let middle = (low + high).div_ceil(2);
        if fits(middle) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    low
}
