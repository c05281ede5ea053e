//! A replicated counter as an extension. Three members count, and each learns the sum. Arguments
//! are further seeds: agents without the extension can be in the same cluster.
//!
//! ```sh
//! cargo run -p swim-cluster --example counter
//! ```

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use swim_cluster::Node;
use swim_cluster::extension::{Context, Extension, ExtensionId};
use swim_cluster::swim_core::MemberId;

/// A grow-only counter. Each run of a member adds to an entry of its own, and the higher value of
/// an entry wins. So lost, repeated and reordered frames do no harm.
#[derive(Default)]
struct Counter {
    own_entry: Option<u64>,
    entries: BTreeMap<u64, u64>,
}

impl Counter {
    fn add(&mut self, cx: &mut Context<'_>, amount: u64) {
        let entry = *self.own_entry.get_or_insert_with(|| cx.random());
        *self.entries.entry(entry).or_default() += amount;
        cx.wake_at(cx.now());
    }

    fn sum(&self) -> u64 {
        self.entries.values().fold(0, |sum, count| sum.saturating_add(*count))
    }
}

impl Extension for Counter {
    fn id(&self) -> ExtensionId {
        ExtensionId::new("example.counter.v1")
    }

    fn on_frame(&mut self, _: &mut Context<'_>, _from: &MemberId, frame: &[u8]) {
        let (numbers, _) = frame.as_chunks::<8>();
        for [entry, received] in numbers.as_chunks().0 {
            let count = self.entries.entry(u64::from_le_bytes(*entry)).or_default();
            *count = u64::from_le_bytes(*received).max(*count);
        }
    }

    /// Sends all entries to a random member that has the extension.
    fn on_timeout(&mut self, cx: &mut Context<'_>) -> Option<Instant> {
        let numbers = self.entries.iter().flat_map(|(entry, count)| [*entry, *count]);
        let bytes: Vec<u8> = numbers.flat_map(u64::to_le_bytes).collect();
        if let Some(peer) = cx.random_peer() {
            for frame in bytes.chunks(cx.max_datagram_frame() / 16 * 16) {
                // After an error, a later round sends the entries again.
                let _ = cx.send(&peer, frame);
            }
        }
        Some(cx.now() + Duration::from_millis(100))
    }
}

/// Runs the three members. Returns the sum once all agree on it.
pub(crate) async fn run(mut seeds: Vec<String>) -> Result<u64, Box<dyn std::error::Error>> {
    let mut nodes = Vec::new();
    for amount in [1, 20, 300] {
        let node = Node::builder().name(format!("counter-{amount}")).bind("127.0.0.1:0".parse()?);
        let node = node.join(seeds.clone()).extension(Counter::default()).spawn().await?;
        node.joined().await?;
        node.with_extension(move |counter: &mut Counter, cx| counter.add(cx, amount)).await?;
        if seeds.is_empty() {
            seeds.push(node.advertise_addr().to_string());
        }
        nodes.push(node);
    }
    let mut sums = Vec::new();
    while sums.is_empty() || sums.iter().any(|sum| *sum != sums[0]) {
        tokio::time::sleep(Duration::from_millis(100)).await;
        sums.clear();
        for node in &nodes {
            sums.extend(node.with_extension(|counter: &mut Counter, _| counter.sum()).await?);
        }
    }
    for node in nodes {
        node.leave().await?;
    }
    Ok(sums[0])
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("the sum is {}", run(std::env::args().skip(1).collect()).await?);
    Ok(())
}
