//! The tests that any [`Transport`] must pass: one function for each rule of the trait.
//!
//! A transport passes when [`run_all`] returns. A function panics when its rule is broken, and the
//! message names the rule. Run `swim_cluster::conformance` too, which tests a whole cluster.
//!
//! - `make` is called for each transport that a test needs. Transports of one closure must reach
//!   each other at the addresses that they report.
//! - Every wait ends after [`PATIENCE`], so a hang is a failure too.
//! - Use real time, unless the transport works entirely in memory. With paused time, Tokio treats a
//!   wait for a socket as idle time, and the timeouts end at once.
//!
//! This transport wraps another one and refuses datagrams that do not fit into one Ethernet frame:
//!
//! ```
//! use swim_transport::{Hooked, Hooks, NetTransport, Transport, conformance};
//!
//! struct Unfragmented;
//!
//! impl<T: Transport> Hooks<T> for Unfragmented {
//!     fn max_datagram(&self, inner: &T) -> usize {
//!         inner.max_datagram().min(1452) // 1500 less the headers of IPv6 and UDP
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! // In your test: each call makes another transport, which can reach the earlier ones.
//! let loopback = "127.0.0.1:0".parse().expect("an address");
//! let bind = || NetTransport::bind(loopback).expect("a free port");
//! conformance::run_all(async || Hooked::new(bind(), Unfragmented)).await;
//! # }
//! ```

pub mod datagrams;
pub mod streams;

use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::BytesMut;

use crate::transport::Transport;
use datagrams::*;
use streams::*;

/// Timeout of every wait. It is long enough for slow shared machines.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// Maximum number of times that a datagram is sent. Any transport may lose some.
const RESENDS: u32 = 200;
const RESEND_PAUSE: Duration = Duration::from_millis(100);

/// Runs all conformance tests in sequence, each on new transports.
///
/// # Panics
///
/// If a test fails.
pub async fn run_all<T: Transport>(make: impl AsyncFn() -> T) {
    let make = &make;
    local_addr_is_real(make).await;
    datagram_arrives_whole(make).await;
    empty_datagram_is_harmless(make).await;
    received_buffer_is_cleared_first(make).await;
    buffer_split_off_keeps_its_bytes(make).await;
    oversize_datagram_is_refused_with_both_sizes(make).await;
    send_to_nobody_is_not_an_error(make).await;
    send_to_impossible_address_is_not_an_error(make).await;
    recv_is_cancel_safe(make).await;
    unknown_address_is_not_authenticated(make).await;
    signature_proves_its_author(make).await;
    many_senders_one_receiver(make).await;
    flood_is_lost_and_leaves_the_receiver_well(make).await;
    paused_peer_blocks_no_others(make).await;
    stream_carries_bytes_both_ways(make).await;
    large_transfers_cross_whole(make).await;
    half_close_leaves_the_other_half_open(make).await;
    answer_outlives_its_stream(make).await;
    dropped_stream_ends_the_reader(make).await;
    connect_to_nobody_fails(make).await;
    accept_is_cancel_safe(make).await;
    accept_reports_the_ip_of_the_peer(make).await;
    stream_has_the_names_of_its_peer(make).await;
    silent_stream_delays_no_others(make).await;
    many_streams_at_once(make).await;
    shared_transport_serves_many_tasks(make).await;
}

/// Awaits `future`, and panics with `claim` after [`PATIENCE`].
async fn within<F: Future>(claim: &str, future: F) -> F::Output {
    match tokio::time::timeout(PATIENCE, future).await {
        Ok(output) => output,
        Err(_) => panic!("{claim}: nothing happened within {PATIENCE:?}"),
    }
}

/// Receives into `buf` the next datagram that satisfies `wanted`. Others, such as late copies, are
/// skipped.
async fn receive<T: Transport>(
    claim: &str,
    transport: &T,
    buf: &mut BytesMut,
    wanted: impl Fn(&[u8]) -> bool,
) -> SocketAddr {
    within(claim, async {
        loop {
            let from =
                transport.recv_from(buf).await.expect("a transport in use receives without error");
            if wanted(buf) {
                return from;
            }
        }
    })
    .await
}

/// Sends `datagram` repeatedly until `to` has received it. Copies may arrive later.
async fn deliver<T: Transport>(claim: &str, from: &T, to: &T, datagram: &[u8], buf: &mut BytesMut) {
    deliver_among(claim, from, to, datagram, buf, &[]).await;
}

/// As [`deliver`], but also fails if a datagram arrives that is not in `sent`. An empty `sent`
/// allows all datagrams.
async fn deliver_among<T: Transport>(
    claim: &str,
    from: &T,
    to: &T,
    datagram: &[u8],
    buf: &mut BytesMut,
    sent: &[&[u8]],
) {
    let others = AtomicU32::new(0);
    for _ in 0..RESENDS {
        from.send_to(to.local_addr(), datagram).expect("a transport in use sends without error");
        let arrived = receive(claim, to, buf, |got| {
            assert!(sent.is_empty() || sent.contains(&got), "{claim}: nobody sent {got:?}");
            others.fetch_add(u32::from(got != datagram), Relaxed);
            got == datagram
        });
        if let Ok(sender) = tokio::time::timeout(RESEND_PAUSE, arrived).await {
            assert_eq!(
                sender,
                from.local_addr(),
                "{claim}: the sender's address is its local address"
            );
            return;
        }
    }
    // A buffer that is not cleared makes each datagram look like another one.
    let others = others.load(Relaxed);
    let hint = if others > 0 { " Does `recv_from` clear its buffer?" } else { "" };
    panic!(
        "{claim}: {} bytes did not arrive, sent {RESENDS} times. {others} other datagrams \
         did.{hint}",
        datagram.len()
    );
}

/// Polls `future` once and drops it. Returns its output if it was ready.
fn poll_once<F: Future>(future: F) -> Option<F::Output> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => Some(output),
        Poll::Pending => None,
    }
}
