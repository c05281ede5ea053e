//! The cost of keys when members join. Virtual time.

use std::time::Duration;

use swim_cluster::{Node, Options};
use swim_transport::Network;
use tokio::time::{Instant, sleep};

use crate::support::{addr, builder, skip_unless_sweep};

const SECOND: Duration = Duration::from_secs(1);
const OLD: u8 = 3;

/// Starts a member. Only the first few have keys.
async fn start(network: &Network, number: u8, has_kv: bool) -> Node {
    network.set_delay(addr(number), SECOND / 1_000);
    let options = Options { seed: Some(number.into()), boot_epoch: 1, ..Options::lan() };
    let builder = builder(network, number).options(options);
    let builder = match has_kv {
        true => builder.initial_keys((number <= OLD).then_some(("k", "v"))),
        false => builder.kv(None),
    };
    builder.spawn().await.unwrap()
}

/// Lets members join a running cluster at once. Returns the streams for each new member.
async fn mass_join(count: u8, has_kv: bool) -> u64 {
    let (network, mut nodes) = (Network::new(), Vec::new());
    for number in 1..=OLD {
        nodes.push(start(&network, number, has_kv).await);
    }
    sleep(15 * SECOND).await;
    for number in OLD + 1..=OLD + count {
        nodes.push(start(&network, number, has_kv).await);
        if number % 5 == 0 {
            sleep(SECOND / 1_000).await;
        }
    }
    let joined = Instant::now();
    for node in nodes.iter().filter(|_| has_kv) {
        node.kv().synced().await.unwrap();
        assert_eq!(node.kv().find("k").len(), usize::from(OLD), "{}", node.name());
    }
    assert!(joined.elapsed() < SECOND / 10, "a second question follows only after that time");
    sleep(SECOND).await;
    network.total_traffic().streams / u64::from(count)
}

#[tokio::test(start_paused = true)]
async fn keys_add_few_streams_to_mass_join() {
    if skip_unless_sweep() {
        return;
    }
    let (without, with) = (mass_join(100, false).await, mass_join(100, true).await);
    assert!(with <= without + 5, "{with} streams in place of {without}");
}
