//! Measures the traffic and the errors of starts in large clusters, for `.ci/budgets/figures`.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use swim_cluster::swim_transport::Network;
use swim_cluster::{Node, Options};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

fn address(number: u16) -> SocketAddr {
    let [high, low] = number.to_be_bytes();
    ([10, 0, high, low], 7946).into()
}

/// The member 1 is the seed. Every tenth member has a key, and the first two have directories.
async fn start(network: &Network, folder: &Path, number: u16, boot_epoch: u32) -> Node {
    let options = Options { boot_epoch, seed: Some(number.into()), ..Options::lan() };
    let mut builder = Node::builder().name(format!("n{number}")).options(options);
    if number <= 2 {
        builder = builder.data_dir(folder.join(number.to_string()));
    }
    let builder = builder.transport(network.bind(address(number)).unwrap());
    let node = builder.join([address(1).to_string()]).spawn().await.unwrap();
    if number.is_multiple_of(10) {
        node.kv().set("key", "value").await.unwrap();
    }
    node
}

fn has_lists(node: &Node) -> bool {
    !node.kv().views().borrow().progress.knowledge.is_partial()
}

async fn time_until_lists(nodes: &[Node]) -> Duration {
    let began = Instant::now();
    while !nodes.iter().all(has_lists) {
        sleep(SECOND / 20).await;
    }
    began.elapsed()
}

#[tokio::test(start_paused = true)]
#[ignore = "takes minutes"]
async fn cost_of_starts() {
    for size in [250, 1_000] {
        let folder = tempfile::tempdir().unwrap();
        let (network, folder) = (Network::new(), folder.path());
        let datagrams = || network.total_traffic().datagrams;
        // The seed restarts while its only other member is down, and all others start beside it.
        let seed = start(&network, folder, 1, 1).await;
        let late = start(&network, folder, 2, 1).await;
        sleep(5 * SECOND).await;
        seed.stop_for_restart().await.unwrap();
        late.stop_for_restart().await.unwrap();
        let mut nodes = vec![start(&network, folder, 1, 2).await];
        for number in 3..=size {
            nodes.push(start(&network, folder, number, 1).await);
            sleep(SECOND / u32::from(size)).await;
        }
        sleep(5 * SECOND).await;
        let (before, too_sure) = (datagrams(), nodes.iter().filter(|it| has_lists(it)).count());
        sleep(2 * SECOND).await;
        let rate = (datagrams() - before) as f64 / 2.0 / f64::from(size);
        let lists = 8 * SECOND + time_until_lists(&nodes).await;
        let all = datagrams() / u64::from(size);
        let seconds = lists.as_secs_f64();
        println!("{size}: mass start: lists after {seconds:.2} s, {too_sure} before the seed");
        println!("{size}: datagrams of a member: {all} in all, {rate:.1}/s during the wait");

        let host = start(&network, folder, 2, 2).await;
        sleep(20 * SECOND).await;
        host.stop_for_restart().await.unwrap();
        let host = [start(&network, folder, 2, 3).await];
        let sent = || {
            let to_all = (1..=size).map(|to| network.traffic(address(2), address(to)).datagrams);
            to_all.sum::<u64>()
        };
        let (before, lists) = (sent(), time_until_lists(&host).await);
        let seconds = lists.as_secs_f64();
        println!("{size}: restart: lists after {seconds:.2} s and {} datagrams", sent() - before);
        assert!(lists < 10 * SECOND, "the longest wait for former members");
    }
}
