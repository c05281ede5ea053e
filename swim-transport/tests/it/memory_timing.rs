//! Rates, delays and frozen processes of the in-memory network. Virtual time.

use std::time::Duration;

use swim_transport::{MemoryStream, MemoryTransport, Network, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use crate::memory::{addr, pair, received};

const MILLISECOND: Duration = Duration::from_millis(1);

async fn connected(from: &MemoryTransport, to: &MemoryTransport) -> (MemoryStream, MemoryStream) {
    (from.connect(to.local_addr()).await.unwrap(), to.accept().await.unwrap().0)
}

/// Sends bytes on a new stream, and returns the milliseconds until all have arrived.
async fn transfer(from: &MemoryTransport, to: &MemoryTransport, len: usize) -> u128 {
    let (start, (mut near, mut far)) = (Instant::now(), connected(from, to).await);
    let sent: Vec<u8> = (0..len).map(|index| (index % 251) as u8).collect();
    let mut arrived = vec![0; len];
    tokio::try_join!(near.write_all(&sent), far.read_exact(&mut arrived)).unwrap();
    assert!(arrived == sent);
    start.elapsed().as_millis()
}

async fn waits(future: impl Future) -> bool {
    timeout(Duration::from_secs(60), future).await.is_err()
}

#[tokio::test(start_paused = true)]
async fn streams_to_all_peers_share_the_rate() {
    let network = Network::new();
    network.set_rate(addr(1), Some(800_000));
    let ((a, b), c) = (pair(&network), network.bind(addr(3)).unwrap());
    assert_eq!(transfer(&a, &b, 200_000).await, 2_000);
    assert_eq!(transfer(&b, &a, 200_000).await, 0);
    let (to_b, to_c) = tokio::join!(transfer(&a, &b, 100_000), transfer(&a, &c, 100_000));
    assert!(to_b.min(to_c) > 1_950 && to_b.max(to_c) == 2_000, "{to_b} {to_c}");
    network.set_rate(addr(1), None);
    assert_eq!(transfer(&a, &b, 200_000).await, 0);
}

#[tokio::test(start_paused = true)]
async fn datagrams_fill_a_queue_of_one_second() {
    let network = Network::new();
    let (a, b) = pair(&network);
    network.set_rate(addr(1), Some(80_000));
    (0..15).for_each(|number| a.send_to(addr(2), &[number; 1_000]).unwrap());
    let traffic = network.total_traffic();
    assert_eq!((traffic.datagrams, traffic.lost_congested, traffic.lost()), (10, 5, 5));
    assert_eq!(transfer(&a, &b, 1_000).await, 1_100, "a stream waits behind the datagrams");
    for number in 0..10 {
        assert_eq!(received(&b).await[0], number);
    }
    assert_eq!(network.total_traffic().sent_bytes, 16_000);
}

#[tokio::test(start_paused = true)]
async fn delay_applies_to_handshake_bytes_and_end() {
    let network = Network::new();
    let (a, b) = pair(&network);
    network.set_delay(addr(1), 30 * MILLISECOND);
    network.set_delay(addr(2), 10 * MILLISECOND);
    assert_eq!(transfer(&a, &b, 10).await, 40 + 30);
    assert_eq!(transfer(&b, &a, 3 * 65_536).await, 40 + 3 * 10);
    let ((near, mut far), start) = (connected(&a, &b).await, Instant::now());
    drop(near);
    assert_eq!((far.read(&mut [0]).await.unwrap(), start.elapsed()), (0, 30 * MILLISECOND));
}

#[tokio::test(start_paused = true)]
async fn delayed_datagram_delays_no_other_sender() {
    let network = Network::new();
    let ((a, b), c) = (pair(&network), network.bind(addr(3)).unwrap());
    network.set_delay(addr(1), 30 * MILLISECOND);
    let start = Instant::now();
    a.send_to(addr(2), b"far").unwrap();
    c.send_to(addr(2), b"near").unwrap();
    assert_eq!((received(&b).await, start.elapsed()), (b"near".to_vec(), Duration::ZERO));
    assert_eq!((received(&b).await, start.elapsed()), (b"far".to_vec(), 30 * MILLISECOND));
}

#[tokio::test(start_paused = true)]
async fn host_of_a_frozen_process_buffers() {
    let network = Network::new();
    let (a, b) = pair(&network);
    let (mut near, mut far) = connected(&a, &b).await;
    network.freeze(addr(2));
    a.send_to(addr(2), b"buffered").unwrap();
    near.write_all(b"x").await.unwrap();
    let _waiting = a.connect(addr(2)).await.unwrap();
    assert!(waits(received(&b)).await && waits(b.accept()).await && waits(far.read_u8()).await);

    let thaw = async {
        sleep(MILLISECOND).await;
        network.thaw(addr(2));
    };
    let reader = tokio::spawn(async move { far.read_u8().await.unwrap() });
    assert_eq!(tokio::join!(received(&b), thaw).0, b"buffered");
    assert_eq!(reader.await.unwrap(), b'x');
    b.accept().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn frozen_process_sends_and_closes_nothing() {
    let network = Network::new();
    let (a, b) = pair(&network);
    let (mut near, mut far) = connected(&a, &b).await;
    network.freeze(addr(2));
    b.send_to(addr(1), b"lost").unwrap();
    assert!(waits(b.connect(addr(1))).await);
    assert!(waits(far.write_u8(0)).await && waits(far.shutdown()).await);
    drop(far);
    assert!(waits(near.read_u8()).await);
    network.thaw(addr(2));
    assert_eq!(near.read(&mut [0]).await.unwrap(), 0);
    assert!(waits(received(&a)).await);
    assert_eq!(network.total_traffic().lost_frozen, 1);
}

#[tokio::test(start_paused = true)]
async fn freeze_ends_with_its_transport() {
    let network = Network::new();
    let (a, b) = pair(&network);
    let (mut near, far) = connected(&a, &b).await;
    network.freeze(addr(2));
    drop((far, b));
    assert_eq!(near.read(&mut [0]).await.unwrap(), 0);
    assert_eq!(transfer(&network.bind(addr(2)).unwrap(), &a, 10).await, 0);
}
