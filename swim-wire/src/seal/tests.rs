//! Tests that need fixed session IDs or the end of a session.

use super::header::SessionId;
use super::*;

fn ring(algorithm: Algorithm) -> Keyring {
    let secret = std::array::from_fn(|at| at as u8);
    Keyring::new(Key::new(algorithm, Zeroizing::new(secret)).unwrap())
}

fn seal(origin: u8, ring: Keyring) -> Seal {
    Seal::of(Origin([origin; 10]), "swim", ring, Mode::Require).unwrap()
}

fn sealed(seal: &Seal, carrier: Carrier) -> BytesMut {
    let mut packet = BytesMut::from(&b"what a codec wrote"[..]);
    seal.seal(carrier, &mut packet).unwrap();
    packet
}

fn header(packet: &BytesMut) -> Header {
    Header::split(&mut packet.clone()).unwrap().header
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Members of different releases must decrypt each other's packets, so these bytes never change.
/// The key is 00 01 .. 1f and the cluster is `swim`. An independent implementation (Python's
/// `cryptography`) produced the same bytes from the layout in `docs/internals/wire-format.md`.
#[test]
fn encrypted_packets_keep_their_bytes() {
    let golden = |algorithm| {
        let seal = seal(7, ring(algorithm));
        [Carrier::Datagram, Carrier::Stream].map(|carrier| hex(&sealed(&seal, carrier)))
    };
    assert_eq!(
        golden(Algorithm::Aes256Gcm),
        [
            concat!(
                "0f230e52e907070707070707070707000000000000",
                "a1b9ab2a7553793894c840d11c20a146f379",
                "af4d9cb0c396355ac7fbea5a56f6eb28"
            ),
            concat!(
                "0f230e52e907070707070707070707000000000000",
                "ea0342712c2c297ff2ac73a928b9ef4edb28",
                "edb67eb3114d7f3ef96573f302983b4e"
            ),
        ]
    );
    assert_eq!(
        golden(Algorithm::ChaCha20Poly1305),
        [
            concat!(
                "0f46ac064707070707070707070707000000000000",
                "302ac8a7f8c4d7c94c2fd2679a6cf64d5379",
                "db6b76df7f15242d8d77875610502de2"
            ),
            concat!(
                "0f46ac064707070707070707070707000000000000",
                "b423fcd31f43046ae0d212817eae2641b76d",
                "3c4337412519e9fb8f9cca385f83d365"
            ),
        ]
    );
}

/// The expected bytes are from the same independent implementation. With a constant nonce, the
/// first packet of a session would have the same bytes, and the next ones would reveal the
/// plaintext.
#[test]
fn sequence_number_is_the_nonce() {
    let last = |algorithm| {
        let seal = seal(7, ring(algorithm));
        seal.state().sender.wear_out(Carrier::Datagram);
        hex(&sealed(&seal, Carrier::Datagram))
    };
    assert_eq!(
        last(Algorithm::Aes256Gcm),
        concat!(
            "0f230e52e90707070707070707070700000fffffff",
            "ce433887672fac829cd2d31afa253607e716",
            "51c90d0b199103671984b0bd34da59dd"
        )
    );
    assert_eq!(
        last(Algorithm::ChaCha20Poly1305),
        concat!(
            "0f46ac06470707070707070707070700000fffffff",
            "7c12c20e827857d006887be4bb0d8b9e6b61",
            "84fbb4b71821ed5b5493d2f871c1203c"
        )
    );
}

#[test]
fn new_session_follows_an_exhausted_one() {
    let (one, other) = (seal(1, ring(Algorithm::Aes256Gcm)), seal(2, ring(Algorithm::Aes256Gcm)));
    one.state().sender.wear_out(Carrier::Datagram);
    let mut last = sealed(&one, Carrier::Datagram);
    let last_of = header(&last);
    assert_eq!(last_of.counter, (1 << 28) - 1);
    let mut first = sealed(&one, Carrier::Datagram);
    let first_of = header(&first);
    assert_eq!(first_of.session, SessionId::new(Origin([1; 10]), 1));
    assert_eq!((first_of.counter, header(&sealed(&one, Carrier::Datagram)).counter), (0, 1));
    // Streams use the new session too.
    assert_eq!(header(&sealed(&one, Carrier::Stream)).session, first_of.session);
    for packet in [&mut first, &mut last] {
        assert_eq!(other.open(Carrier::Datagram, packet).unwrap().packet, b"what a codec wrote");
    }
    assert_eq!(one.open(Carrier::Datagram, &mut sealed(&one, Carrier::Datagram)), {
        Err(OpenError::Reflected)
    });
    // No session number is used twice, because that would repeat its nonces.
    for number in 2..5 {
        one.state().sender.wear_out(Carrier::Datagram);
        sealed(&one, Carrier::Datagram);
        let next = header(&sealed(&one, Carrier::Datagram)).session;
        assert_eq!(next, SessionId::new(Origin([1; 10]), number));
    }
}

#[test]
fn encryption_fails_after_last_session() {
    let seal = seal(1, ring(Algorithm::ChaCha20Poly1305));
    seal.change(|state| state.begun = 1 << 16);
    seal.state().sender.wear_out(Carrier::Stream);
    sealed(&seal, Carrier::Stream);
    let mut packet = BytesMut::from(&b"what a codec wrote"[..]);
    for _ in 0..2 {
        assert_eq!(seal.seal(Carrier::Stream, &mut packet), Err(SealError::Spent));
        assert_eq!(packet, b"what a codec wrote"[..]);
    }
    // The session for datagrams continues. A keyring that needs a new session is rejected.
    sealed(&seal, Carrier::Datagram);
    assert_eq!(seal.set_keyring(ring(Algorithm::Aes256Gcm)), Err(SealError::Spent));
    assert_eq!(seal.keyring().primary().algorithm(), Algorithm::ChaCha20Poly1305);
    sealed(&seal, Carrier::Datagram);
}

#[test]
fn new_primary_key_begins_a_session() {
    let seal = seal(1, ring(Algorithm::Aes256Gcm));
    let before = header(&sealed(&seal, Carrier::Datagram));
    let mut two = seal.keyring();
    let new = Key::generate(Algorithm::Aes256Gcm).unwrap();
    let id = new.id();
    two.install(new).unwrap();
    seal.set_keyring(two.clone()).unwrap();
    let still = header(&sealed(&seal, Carrier::Datagram));
    assert_eq!((still.key, still.session), (before.key, before.session));
    two.use_key(id).unwrap();
    seal.set_keyring(two).unwrap();
    let after = header(&sealed(&seal, Carrier::Datagram));
    assert_eq!((after.key, after.counter), (id, 0));
    assert_ne!(after.session, before.session);
}

#[test]
fn copied_process_shares_no_nonce() {
    let (one, copy) = [(); 2].map(|()| seal(7, ring(Algorithm::Aes256Gcm))).into();
    let other = seal(8, ring(Algorithm::Aes256Gcm));
    assert_eq!(
        sealed(&one, Carrier::Datagram),
        sealed(&copy, Carrier::Datagram),
        "copies share nonces before `begin_anew`"
    );
    copy.begin_anew().unwrap();
    let [mut first, mut second] = [&one, &copy].map(|from| sealed(from, Carrier::Datagram));
    assert_ne!(header(&first).session, header(&second).session);
    assert!(other.open(Carrier::Datagram, &mut first).is_ok());
    assert!(other.open(Carrier::Datagram, &mut second.clone()).is_ok());
    assert_eq!(copy.open(Carrier::Datagram, &mut second), Err(OpenError::Reflected));
}

#[test]
fn renewed_origin_recovers_from_forged_counters() {
    let ring = ring(Algorithm::Aes256Gcm);
    let (one, other) = (seal(1, ring.clone()), seal(2, ring.clone()));
    let mut early = sealed(&one, Carrier::Datagram);
    // A holder of the key can forge packets of any session.
    let mut last = BytesMut::from(&b"anything"[..]);
    let forger = SendSession::new(ring.primary(), Origin([1; 10]), 0);
    forger.seal(Series::Datagrams, Carrier::Datagram, u32::MAX, "swim", &mut last).unwrap();
    assert!(other.open(Carrier::Datagram, &mut last).is_ok());
    let mut next = sealed(&one, Carrier::Datagram);
    let too_old = OpenError::TooOld { counter: 1, next: 1 << 32 };
    assert_eq!(other.open(Carrier::Datagram, &mut next), Err(too_old));
    one.renew().unwrap();
    let mut renewed = sealed(&one, Carrier::Datagram);
    assert!(!header(&renewed).session.is_of(Origin([1; 10])));
    for packet in [&mut early, &mut renewed.clone()] {
        assert_eq!(one.open(Carrier::Datagram, packet), Err(OpenError::Reflected));
    }
    assert!(other.open(Carrier::Datagram, &mut renewed).is_ok());
}

#[test]
fn former_origins_are_bounded() {
    let seal = seal(1, ring(Algorithm::Aes256Gcm));
    let mut packets = Vec::new();
    for _ in 0..=FORMER + 1 {
        packets.push(sealed(&seal, Carrier::Datagram));
        seal.renew().unwrap();
    }
    assert_eq!(seal.state().former.len(), FORMER);
    packets.retain_mut(|packet| seal.open(Carrier::Datagram, packet) == Err(OpenError::Reflected));
    assert_eq!(packets.len(), FORMER);
}

#[test]
fn key_with_a_taken_id_is_rejected() {
    let [one, other] = [101_993u32, 138_734].map(|number| {
        let mut secret = [0; 32];
        secret[..4].copy_from_slice(&number.to_be_bytes());
        Key::new(Algorithm::Aes256Gcm, Zeroizing::new(secret)).unwrap()
    });
    assert_eq!(one.id(), other.id(), "the secrets were searched for this collision");
    let mut ring = Keyring::new(one.clone());
    assert_eq!(ring.install(one), Ok(false));
    let id = other.id();
    assert_eq!(ring.install(other), Err(KeyringError::Taken { id }));
    assert_eq!(ring.len(), 1);
}
