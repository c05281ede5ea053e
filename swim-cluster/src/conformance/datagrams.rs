//! Checks that datagrams arrive as they were sent, and with a source that can be answered.
//!
//! Nodes fall back on streams, so the other checks pass over broken datagrams. These checks send
//! test datagrams past the nodes, and compare all that a transport has received with what was sent.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::time::Duration;

use swim_core::Options;
use tokio::time::{Instant, sleep};

use super::report::{Finding, Outcome};
use super::tap::{Tap, mark};
use super::wait::{POLL_INTERVAL, TIMEOUT};

/// Size of the smallest test datagram. It has room for the mark and a number.
const SMALLEST: usize = 32;
/// Sizes above those that nodes send by default: a jumbo frame, and the most that UDP can state.
const LARGE: [usize; 2] = [9_000, 65_535];
const RESEND_INTERVAL: Duration = Duration::from_millis(200);
/// Time to wait for datagrams that may be too large for their path.
const LARGE_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the size of the largest datagram that the nodes send.
fn budget() -> usize {
    Options::lan().datagram_budget
}

/// A datagram whose bytes no other one has.
struct TestDatagram<'a> {
    from: &'a Tap,
    to: &'a Tap,
    address: SocketAddr,
    bytes: Vec<u8>,
}

impl TestDatagram<'_> {
    /// Returns the sources with which it has arrived.
    fn sources(&self) -> Vec<SocketAddr> {
        let received = &self.to.traffic().received;
        received.iter().filter(|(bytes, _)| *bytes == self.bytes).map(|(_, from)| *from).collect()
    }

    fn has_arrived(&self) -> bool {
        !self.sources().is_empty()
    }
}

/// The taps of all runs of the nodes, in the order of their starts.
#[derive(Default)]
pub(super) struct Taps {
    taps: Vec<Tap>,
    next_number: AtomicU16,
}

impl Taps {
    pub(super) fn add(&mut self, tap: Tap) {
        self.taps.push(tap);
    }

    /// Returns true if the nodes have taps, and their datagrams have room for a test.
    pub(super) fn can_test(&self) -> bool {
        !self.taps.is_empty() && self.taps.iter().all(|tap| tap.max_datagram >= SMALLEST)
    }

    /// Checks each direction between the running nodes, with the sizes that nodes send.
    pub(super) async fn check_paths(&self) -> Outcome {
        // One size at a time, so that a slow link has room for the probes of the nodes.
        for len in [SMALLEST, budget() / 2, budget()] {
            let datagrams = self.between_all(len);
            if let Some(TestDatagram { from, to, bytes, .. }) =
                self.deliver(&datagrams, TIMEOUT).await?
            {
                return Err(Finding::Failed(format!(
                    "no datagram of {} bytes got from {} to {} within {} s",
                    bytes.len(),
                    from.name,
                    to.name,
                    TIMEOUT.as_secs()
                )));
            }
            self.check_sources(&datagrams).await?;
        }
        Ok(())
    }

    /// Sends a burst of many sizes up to `max_datagram`. They may be lost, but not damaged.
    pub(super) async fn check_all_sizes(&self) -> Outcome {
        let sizes = (SMALLEST..budget()).step_by(47).chain(LARGE);
        let datagrams: Vec<_> = sizes.flat_map(|len| self.between_all(len)).collect();
        self.deliver(&datagrams, LARGE_TIMEOUT).await?;
        self.check_sources(&datagrams).await
    }

    /// Checks that each datagram that has come from a node so far is one that was sent.
    pub(super) fn check_intact(&self) -> Outcome {
        for receiver in &self.taps {
            let received = receiver.traffic().received.clone();
            // An empty datagram is harmless, and other programs may send to a real socket.
            for (bytes, source) in received.iter().filter(|(bytes, _)| !bytes.is_empty()) {
                let Some(sender) = self.taps.iter().rfind(|tap| tap.address == *source) else {
                    continue;
                };
                if !self.taps.iter().any(|tap| tap.traffic().sent.contains(bytes)) {
                    return Err(damage(sender, receiver, bytes));
                }
            }
        }
        Ok(())
    }

    /// Checks the sources of the datagrams that have arrived. Behind a NAT, a source differs from
    /// the address of the sender, but answers to it still arrive.
    async fn check_sources(&self, datagrams: &[TestDatagram<'_>]) -> Outcome {
        let mut answered = Vec::new();
        for datagram @ TestDatagram { from, to, .. } in datagrams {
            for source in datagram.sources() {
                let path = (from.address, to.address, source);
                if source == from.address || answered.contains(&path) {
                    continue;
                }
                let answer = [self.datagram(to, from, source, SMALLEST)];
                if self.deliver(&answer, TIMEOUT).await?.is_some() {
                    return Err(Finding::Failed(format!(
                        "a datagram from {} at {} reached {} with the wrong source {source}, so \
                         answers are lost",
                        from.name, from.address, to.name
                    )));
                }
                answered.push(path);
            }
        }
        Ok(())
    }

    /// Returns a datagram of at most `len` bytes from each running node to each other one.
    fn between_all(&self, len: usize) -> Vec<TestDatagram<'_>> {
        let mut running: Vec<&Tap> = Vec::new();
        for tap in &self.taps {
            running.retain(|earlier| earlier.name != tap.name);
            running.push(tap);
        }
        let pairs = running.iter().flat_map(|from| running.iter().map(move |to| (*from, *to)));
        let pairs = pairs.filter(|(from, to)| from.name != to.name);
        pairs.map(|(from, to)| self.datagram(from, to, to.address, len)).collect()
    }

    /// Repeats each datagram until it has arrived. Returns one that is missing after `timeout`.
    /// Fails early if any datagram is damaged.
    async fn deliver<'a>(
        &self,
        datagrams: &'a [TestDatagram<'a>],
        timeout: Duration,
    ) -> Outcome<Option<&'a TestDatagram<'a>>> {
        let deadline = Instant::now() + timeout;
        let mut missing: Vec<_> = datagrams.iter().collect();
        while !missing.is_empty() && Instant::now() < deadline {
            missing.iter().for_each(|it| it.from.send_to(it.address, &it.bytes));
            let resend_at = Instant::now() + RESEND_INTERVAL;
            while !missing.is_empty() && Instant::now() < resend_at {
                sleep(POLL_INTERVAL).await;
                missing.retain(|datagram| !datagram.has_arrived());
            }
            self.check_intact()?;
        }
        Ok(missing.first().copied())
    }

    fn datagram<'a>(
        &self,
        from: &'a Tap,
        to: &'a Tap,
        address: SocketAddr,
        len: usize,
    ) -> TestDatagram<'a> {
        let number = self.next_number.fetch_add(1, Relaxed);
        let header = mark().into_iter().chain(number.to_be_bytes());
        // All values of a byte occur, because some transports escape or trim a few of them.
        let filler = (0..=u8::MAX).cycle().skip(number.into());
        let len = len.min(from.max_datagram).min(to.max_datagram);
        TestDatagram { from, to, address, bytes: header.chain(filler).take(len).collect() }
    }
}

/// Describes `received`, which nobody has sent.
fn damage(sender: &Tap, receiver: &Tap, received: &[u8]) -> Finding {
    let sent = &sender.traffic().sent;
    let len = received.len();
    let fault = match sent.iter().find(|whole| whole.starts_with(received)) {
        Some(whole) => format!("cut from {} to {len} bytes", whole.len()),
        None => format!("garbled: its {len} bytes differ from all that were sent"),
    };
    Finding::Failed(format!("a datagram from {} reached {} {fault}", sender.name, receiver.name))
}
