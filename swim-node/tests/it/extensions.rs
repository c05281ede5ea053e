//! Extensions reach each other, and cannot disturb membership.

use std::sync::Arc;
use std::time::Instant;

use swim_node::extension::{Context, Extension, ExtensionId, SendError};
use swim_node::swim_core::{GossipMessage, MemberId};
use swim_node::swim_wire::{Codec, DecodeError, Decoded, ExtensionFrame, ProtobufCodec};
use swim_node::{BytesMut, Config, MemberEvent};

use crate::support::{Cluster, SECOND, addr, config, messages, packet};

#[derive(Clone, Copy, Default, PartialEq)]
enum Habit {
    #[default]
    Quiet,
    Fills,
    Floods,
    /// Panics in the method of this name.
    Panics(&'static str),
}

/// Records the senders and lengths of frames.
#[derive(Default)]
struct Probe {
    habit: Habit,
    received: Vec<(String, usize)>,
}

impl Extension for Probe {
    fn id(&self) -> ExtensionId {
        ExtensionId::new("probe")
    }

    fn on_frame(&mut self, cx: &mut Context<'_>, from: &MemberId, frame: &[u8]) {
        assert!(self.habit != Habit::Panics("on_frame") && cx.peers().contains(from));
        self.received.push((from.0.clone(), frame.len()));
    }

    fn on_member(&mut self, _: &mut Context<'_>, _: &MemberEvent) {
        assert!(self.habit != Habit::Panics("on_member"));
    }

    fn fill(&mut self, _: &MemberId, room: usize, out: &mut BytesMut) {
        match self.habit {
            Habit::Fills => out.resize(room, 0xff),
            Habit::Floods => out.resize(room + 1, 0xff),
            habit => assert!(habit != Habit::Panics("fill")),
        }
    }

    fn has_fill(&self) -> bool {
        assert!(self.habit != Habit::Panics("has_fill"));
        true
    }

    fn on_timeout(&mut self, cx: &mut Context<'_>) -> Option<Instant> {
        assert!(self.habit != Habit::Panics("on_timeout"));
        let peer = cx.random_peer();
        while let (Habit::Floods, Some(peer)) = (self.habit, &peer)
            && (cx.send(peer, b"\xff").is_ok() || cx.send_by_stream(peer, b"\xff").is_ok())
        {
        }
        (self.habit == Habit::Floods).then(|| cx.now())
    }
}

fn with_probe(number: usize, habit: Habit) -> Config {
    let mut config = config(number);
    config.extensions.push(Box::new(Probe { habit, received: Vec::new() }));
    config
}

fn received(cluster: &mut Cluster, number: usize) -> Vec<(String, usize)> {
    let take = |probe: &mut Probe, _: &mut Context<'_>| std::mem::take(&mut probe.received);
    cluster.nodes[number].with_extension(cluster.now, take).unwrap()
}

#[test]
fn count_of_peers_follows_a_leave() {
    let mut cluster = Cluster::new([0, 1, 2].map(|number| with_probe(number, Habit::Quiet)));
    let count = |_: &mut Probe, cx: &mut Context<'_>| (cx.peer_count(), cx.is_peer("n2"));
    assert_eq!(cluster.nodes[0].with_extension(cluster.now, count), Some((2, true)));
    cluster.nodes[2].leave(cluster.now);
    cluster.run(SECOND);
    assert_eq!(cluster.nodes[0].with_extension(cluster.now, count), Some((1, false)));
}

#[test]
fn frames_go_only_to_members_with_the_extension() {
    let mut cluster =
        Cluster::new([config(0), with_probe(1, Habit::Quiet), with_probe(2, Habit::Quiet)]);
    let send = |_: &mut Probe, cx: &mut Context<'_>| {
        let (peer, limit) = ("n2".into(), cx.max_datagram_frame());
        assert_eq!(cx.peers(), ["n2".into()]);
        assert_eq!(
            (cx.peer_count(), ["n1", "n2", "n3"].map(|it| cx.is_peer(it))),
            (1, [false, true, false])
        );
        assert_eq!(cx.send(&"n0".into(), b"x"), Err(SendError::NoPeer));
        assert_eq!(
            cx.send(&peer, &vec![0; limit + 1]),
            Err(SendError::TooLarge { len: limit + 1, limit })
        );
        cx.send(&peer, &vec![0; limit]).and(cx.send_by_stream(&peer, &vec![0; 100_000])).unwrap();
        limit
    };
    let limit = cluster.nodes[1].with_extension(cluster.now, send).unwrap();
    cluster.run(SECOND);
    assert_eq!(received(&mut cluster, 2), [("n1".to_owned(), limit), ("n1".to_owned(), 100_000)]);
    assert!(cluster.sent.iter().all(|(_, it, bytes)| it.stream.is_some() || bytes.len() <= 1_232));
    assert!(cluster.nodes[0].members().iter().all(|member| member.metadata.is_empty()));
}

#[test]
fn frames_of_unknown_peers_are_dropped() {
    let mut cluster = Cluster::new((0..2).map(|number| with_probe(number, Habit::Quiet)));
    let list = &cluster.nodes[1].protocol().local_member().metadata["swim.ext"];
    let mut frame = packet(&[]);
    let forged = ExtensionFrame::new(
        u32::from_str_radix(list.split(',').next().unwrap(), 16).unwrap(),
        "n1",
        b"x",
    );
    ProtobufCodec::new("swim").unwrap().append_frame(forged, &mut frame);
    for (from, accepted) in [(addr(9), 0), (addr(1), 2)] {
        cluster.nodes[0].handle_datagram(cluster.now, from, &mut frame.clone());
        cluster.nodes[0].handle_request(cluster.now, from, &mut frame.clone());
        assert_eq!(received(&mut cluster, 0).len(), accepted);
    }
}

#[test]
fn filled_probes_stay_small() {
    let mut cluster = Cluster::new((0..2).map(|number| with_probe(number, Habit::Fills)));
    cluster.run(10 * SECOND);
    cluster.sent.clear();
    received(&mut cluster, 0);
    cluster.run(5 * SECOND);
    assert!(received(&mut cluster, 0).len() >= 10);
    for (.., bytes) in &cluster.sent {
        let is_ping = matches!(messages(bytes)[0], GossipMessage::Ping { .. });
        assert!(!is_ping || (500..=512).contains(&bytes.len()), "{}", bytes.len());
    }
    cluster.assert_healthy();
}

#[test]
fn flood_takes_no_quota_from_probes() {
    let mut receiver = with_probe(0, Habit::Quiet);
    receiver.rate_limits.member_datagrams = 20;
    let mut cluster = Cluster::new([receiver, with_probe(1, Habit::Floods)]);
    cluster.run(2 * SECOND);
    // Five seconds of datagrams and streams, and the first bursts.
    assert!((5_500..=5_702).contains(&received(&mut cluster, 0).len()));
    assert_eq!(cluster.nodes[0].status(cluster.now).counters.member_datagrams_dropped, 0);
    cluster.assert_healthy();
}

#[test]
fn panic_stops_only_the_extension() {
    for method in ["on_frame", "on_member", "has_fill", "fill", "on_timeout"] {
        let mut cluster =
            Cluster::new([with_probe(0, Habit::Panics(method)), with_probe(1, Habit::Fills)]);
        cluster.run(10 * SECOND);
        let (node, now) = (&mut cluster.nodes[0], cluster.now);
        assert_eq!(node.status(now).counters.extension_panics, 1, "{method}");
        assert_eq!(node.with_extension(now, |_: &mut Probe, _| ()), None);
        cluster.assert_healthy();
    }
}

/// A codec with only the required methods.
struct WithoutFrames(ProtobufCodec);

impl Codec for WithoutFrames {
    fn start(&self, packet: &mut BytesMut) {
        self.0.start(packet);
    }

    fn encoded_len(&self, message: &GossipMessage) -> usize {
        self.0.encoded_len(message)
    }

    fn append(&self, message: &GossipMessage, packet: &mut BytesMut) {
        self.0.append(message, packet);
    }

    fn decode(&self, packet: &[u8], into: &mut Vec<GossipMessage>) -> Result<Decoded, DecodeError> {
        self.0.decode(packet, into)
    }
}

#[test]
fn unusable_extensions_are_explained() {
    let error = |change: fn(&mut Config)| {
        let mut config = with_probe(0, Habit::Quiet);
        change(&mut config);
        config.check().unwrap_err().to_string()
    };
    let old_codec =
        error(|it| it.codec = Some(Arc::new(WithoutFrames(ProtobufCodec::new("swim").unwrap()))));
    assert!(
        old_codec.starts_with("the extension probe cannot run, because the codec has no frames")
    );
    let twice = error(|it| it.extensions.push(Box::<Probe>::default()));
    assert_eq!(twice, "the extensions probe and probe have the same ID");
    let many = error(|it| it.extensions.resize_with(9, || Box::<Probe>::default()));
    assert_eq!(many, "9 extensions are above the limit of 8");
    assert!(error(|it| it.options.metadata_limit = 720).ends_with("lower metadata_limit"));
}

/// A probe with another ID.
struct Second(Probe);

impl Extension for Second {
    fn id(&self) -> ExtensionId {
        ExtensionId::new("second")
    }

    fn on_frame(&mut self, cx: &mut Context<'_>, from: &MemberId, frame: &[u8]) {
        self.0.on_frame(cx, from, frame);
    }

    fn fill(&mut self, to: &MemberId, room: usize, out: &mut BytesMut) {
        self.0.fill(to, room, out);
    }
}

#[test]
fn extensions_take_turns_to_fill_datagrams() {
    let mut cluster = Cluster::new((0..2).map(|number| {
        let mut config = with_probe(number, Habit::Fills);
        let second = Second(Probe { habit: Habit::Fills, received: Vec::new() });
        config.extensions.push(Box::new(second));
        config
    }));
    cluster.run(10 * SECOND);
    let count = |it: &mut Second, _: &mut Context<'_>| it.0.received.len();
    let second = cluster.nodes[0].with_extension(cluster.now, count).unwrap();
    let first = received(&mut cluster, 0).len();
    assert!(second > 5 && first.abs_diff(second) <= 1, "{first} and {second} frames");
}
