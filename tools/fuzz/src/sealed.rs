//! Encryption of packets between members, with an attacker on the network.

use std::collections::BTreeSet;

use bytes::BytesMut;
use swim_wire::seal::{
    Algorithm, Carrier, Key, Keyring, Mode, OVERHEAD, OpenError, Seal, Zeroizing, is_sealed,
};

use crate::source::Source;

/// Number of members. Each has all keys.
const MEMBERS: usize = 3;
/// Size of the replay window, in packets of one session.
const REPLAY_WINDOW: u64 = 1_024;
/// Number of former session IDs by which a member recognizes its own packets.
const FORMER_SESSIONS: usize = 256;
/// Bytes before the content. They include key ID, session ID and sequence number.
const HEADER: usize = 21;

/// A packet that a member encrypted.
struct Packet {
    from: usize,
    carrier: Carrier,
    key: usize,
    content: Vec<u8>,
    encrypted: Vec<u8>,
    /// True for each member that decrypted it.
    decrypted_by: [bool; MEMBERS],
}

struct Cluster {
    keys: Vec<Key>,
    seals: Vec<Seal>,
    /// Index of the key that each member encrypts with.
    keys_in_use: [usize; MEMBERS],
    packets: Vec<Packet>,
    /// All nonces used so far, with true for streams.
    nonces: BTreeSet<(bool, Vec<u8>)>,
    /// Renewals of each member's session since its packets were last removed from `packets`.
    renewals: [usize; MEMBERS],
    /// Number of sessions started, including those after restarts and key changes.
    sessions: usize,
}

/// Encrypts packets and delivers them late, repeatedly, damaged, cut or forged, while members
/// change their keys.
///
/// A member must decrypt only unchanged packets that another member encrypted for this carrier, and
/// each only once. Rejected packets must stay unchanged, but `ring` may clear a forged one.
pub fn sealed(bytes: &[u8]) {
    let mut source = Source::new(bytes);
    let mut cluster = Cluster::new();
    while !source.is_empty() {
        match source.below(12) {
            0..=3 => cluster.seal(&mut source),
            4..=6 => cluster.deliver(&mut source),
            7..=8 => cluster.deliver_damaged(&mut source),
            9 => cluster.deliver_arbitrary(&mut source),
            10 => cluster.use_key(&mut source),
            _ => cluster.restart(&mut source),
        }
    }
}

impl Cluster {
    fn new() -> Self {
        let key = |(algorithm, first)| {
            let mut secret = [7; 32];
            secret[0] = first;
            Key::new(algorithm, Zeroizing::new(secret)).expect("bytes that differ")
        };
        let [aes, chacha] = Algorithm::ALL;
        let keys: Vec<Key> = [(aes, 1), (chacha, 1), (aes, 2)].map(key).to_vec();
        let seals = (0..MEMBERS).map(|_| seal(&keys)).collect();
        let (packets, nonces) = (Vec::new(), BTreeSet::new());
        let (keys_in_use, renewals) = ([0; MEMBERS], [0; MEMBERS]);
        Self { keys, seals, keys_in_use, packets, nonces, renewals, sessions: MEMBERS }
    }

    fn seal(&mut self, source: &mut Source<'_>) {
        let (from, carrier) = (source.below(MEMBERS), carrier(source));
        // Sometimes many packets are lost.
        let lost = if source.below(16) == 15 { 2 * usize::from(source.byte()) } else { 0 };
        (0..lost).for_each(|_| drop(self.packet(from, carrier, &[])));
        let len = source.below(40);
        let content = source.take(len).to_vec();
        let packet = self.packet(from, carrier, &content);
        let (key, encrypted) = (self.keys_in_use[from], packet.to_vec());
        self.packets.push(Packet {
            from,
            carrier,
            key,
            content,
            encrypted,
            decrypted_by: [false; MEMBERS],
        });
    }

    fn packet(&mut self, from: usize, carrier: Carrier, content: &[u8]) -> BytesMut {
        let mut packet = BytesMut::from(content);
        self.seals[from].seal(carrier, &mut packet).expect("a session that is not worn out");
        assert!(is_sealed(&packet) && packet.len() == content.len() + OVERHEAD);
        let used = (carrier == Carrier::Stream, packet[..HEADER].to_vec());
        assert!(self.nonces.insert(used), "a nonce is used twice");
        packet
    }

    /// Delivers an unchanged packet to any member, as a datagram or in a stream.
    fn deliver(&mut self, source: &mut Source<'_>) {
        let Some(at) = source.pick(self.packets.len()) else { return };
        let (to, carrier) = (source.below(MEMBERS), carrier(source));
        let packet = &mut self.packets[at];
        let mut bytes = packet.encrypted.clone();
        let opened = self.seals[to].open(carrier, &mut bytes);
        let is_acceptable =
            packet.from != to && packet.carrier == carrier && !packet.decrypted_by[to];
        match opened {
            Ok(opened) => {
                assert!(is_acceptable, "decrypted twice, by its sender, or from another carrier");
                assert_eq!(opened.packet, packet.content);
                assert_eq!(opened.key, Some(self.keys[packet.key].id()));
                packet.decrypted_by[to] = true;
            }
            Err(error) => {
                let late = matches!(error, OpenError::TooOld { next, counter }
                    if next - u64::from(counter) > REPLAY_WINDOW);
                assert!(!is_acceptable || late, "a valid packet is rejected: {error}");
                assert_unchanged(&bytes, &packet.encrypted, &error);
            }
        }
        self.assert_sessions_bounded();
    }

    /// Delivers a packet that was changed, cut or extended.
    fn deliver_damaged(&mut self, source: &mut Source<'_>) {
        let Some(at) = source.pick(self.packets.len()) else { return };
        let packet = &self.packets[at];
        let mut bytes = packet.encrypted.clone();
        let place = usize::from(source.byte()) % bytes.len();
        match source.below(4) {
            0 => bytes.truncate(place),
            1 => bytes.extend_from_slice(source.take(20)),
            2 => bytes[place] ^= source.byte(),
            _ => {
                let other = source.pick(self.packets.len()).unwrap_or(0);
                let other = &self.packets[other].encrypted;
                let place = place.min(other.len());
                bytes.truncate(place);
                bytes.extend_from_slice(&other[place..]);
            }
        }
        self.assert_rejected(bytes, source);
    }

    /// Delivers arbitrary bytes, sometimes after the start of a valid packet.
    fn deliver_arbitrary(&mut self, source: &mut Source<'_>) {
        let mut bytes = Vec::new();
        if source.flag()
            && let Some(at) = source.pick(self.packets.len())
        {
            let head = source.below(HEADER + 1);
            bytes.extend_from_slice(&self.packets[at].encrypted[..head]);
        }
        let len = source.below(80);
        bytes.extend_from_slice(source.take(len));
        self.assert_rejected(bytes, source);
    }

    fn assert_rejected(&mut self, bytes: Vec<u8>, source: &mut Source<'_>) {
        let (to, carrier) = (source.below(MEMBERS), carrier(source));
        if self.packets.iter().any(|packet| packet.encrypted == bytes) {
            return;
        }
        let mut forged = bytes.clone();
        let before = self.seals[to].sessions_open(carrier);
        let mode = Mode::ALL[source.below(3)];
        self.seals[to].set_mode(mode);
        let opened = self.seals[to].open(carrier, &mut forged);
        match opened {
            Ok(opened) => {
                assert!(!is_sealed(&bytes) && mode != Mode::Require, "a forged packet is accepted");
                assert_eq!((opened.packet, opened.key), (&bytes[..], None));
            }
            Err(error) => assert_unchanged(&forged, &bytes, &error),
        }
        self.seals[to].set_mode(Mode::Require);
        assert_eq!(
            self.seals[to].sessions_open(carrier),
            before,
            "a forged packet started a session"
        );
    }

    fn use_key(&mut self, source: &mut Source<'_>) {
        let (member, key) = (source.below(MEMBERS), source.below(self.keys.len()));
        let mut ring = self.seals[member].keyring();
        self.sessions += usize::from(ring.use_key(self.keys[key].id()) == Ok(true));
        self.seals[member].set_keyring(ring).expect("a new session");
        self.keys_in_use[member] = key;
    }

    /// Restarts a member, which loses its replay filter, or starts a new session.
    fn restart(&mut self, source: &mut Source<'_>) {
        let member = source.below(MEMBERS);
        match source.below(3) {
            0 => {
                self.remove_packets_of(member);
                self.seals[member].begin_anew().expect("a random source");
            }
            1 => {
                self.remove_packets_of(member);
                self.packets.iter_mut().for_each(|packet| packet.decrypted_by[member] = false);
                (self.seals[member], self.keys_in_use[member]) = (seal(&self.keys), 0);
            }
            _ => {
                if self.renewals[member] == FORMER_SESSIONS {
                    self.remove_packets_of(member);
                }
                self.renewals[member] += 1;
                self.seals[member].renew().expect("a random source");
            }
        }
        self.sessions += 1;
    }

    /// Removes the packets of a member that no longer recognizes them as its own. It would accept
    /// them.
    fn remove_packets_of(&mut self, member: usize) {
        self.packets.retain(|packet| packet.from != member);
        self.renewals[member] = 0;
    }

    fn assert_sessions_bounded(&self) {
        for (seal, carrier) in
            self.seals.iter().flat_map(|seal| [(seal, Carrier::Datagram), (seal, Carrier::Stream)])
        {
            assert!(
                seal.sessions_open(carrier) <= self.sessions,
                "more sessions than were started"
            );
        }
    }
}

fn seal(keys: &[Key]) -> Seal {
    let mut ring = Keyring::new(keys[0].clone());
    keys[1..].iter().for_each(|key| assert_eq!(ring.install(key.clone()), Ok(true)));
    Seal::new("swim", ring, Mode::Require).expect("a valid name")
}

fn carrier(source: &mut Source<'_>) -> Carrier {
    if source.flag() { Carrier::Stream } else { Carrier::Datagram }
}

fn assert_unchanged(rejected: &[u8], original: &[u8], error: &OpenError) {
    let is_cleared = *error == OpenError::Forged
        && rejected[HEADER..][..rejected.len() - OVERHEAD].iter().all(|it| *it == 0);
    assert!(rejected == original || is_cleared, "a rejected packet was changed");
}
