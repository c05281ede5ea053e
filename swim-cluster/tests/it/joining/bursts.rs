//! Many agents join at once, so comparisons of views spread them. Virtual time.

use std::time::Duration;

use swim_cluster::Options;
use swim_transport::{Direction, Faulty, Network, Protocol};
use tokio::time::sleep;

use crate::support::{addr, builder, over};

const SECOND: Duration = Duration::from_secs(1);
const MEMBERS: u8 = 80;

fn options(number: u8) -> Options {
    Options { seed: Some(number.into()), boot_epoch: 1, ..Options::lan() }
}

#[tokio::test(start_paused = true)]
async fn burst_reaches_agent_with_blocked_tcp() {
    let network = Network::new();
    let start = |number| {
        let builder = builder(&network, number).options(options(number));
        builder.metadata([("note", "x".repeat(100))]).spawn()
    };
    let mut nodes = vec![start(1).await.unwrap()];
    let transport = Faulty::new(network.bind(addr(2)).unwrap(), 1);
    let faults = transport.faults();
    let blocked = over(transport, 2).options(options(2)).spawn().await.unwrap();
    sleep(15 * SECOND).await;
    faults.block_protocol(Protocol::Tcp, Direction::Both);
    for number in 3..=MEMBERS {
        nodes.push(start(number).await.unwrap());
    }
    sleep(10 * SECOND).await;
    assert_eq!(blocked.members().live_count(), usize::from(MEMBERS));
}
