//! Seeds that are load balancers or proxies.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::time::Duration;

use swim_cluster::{MemberState, Options};
use swim_transport::{Network, Transport};
use tokio::io::AsyncReadExt as _;
use tokio::time::sleep;

use crate::support::rerouted::{BALANCER, balanced};
use crate::support::{addr, buffered, node_builder, options, sweep};

#[tokio::test(start_paused = true)]
async fn split_heals_through_a_load_balancer() {
    for count in sweep([4, 40]) {
        let network = Network::new();
        // While this is 0, the load balancer keeps even and odd agents apart.
        let turn = Arc::new(AtomicU8::new(0));
        let mut agents = Vec::new();
        for number in 1..=count {
            let turn = Arc::clone(&turn);
            let backend = move || match turn.load(Relaxed) {
                0 => 2 - number % 2,
                _ => turn.fetch_add(1, Relaxed) % count + 1,
            };
            let agent = node_builder().name(number.to_string()).join([addr(BALANCER).to_string()]);
            let agent = agent.options(Options { seed: Some(1), ..Options::lan() });
            let agent = agent.transport(buffered(balanced(&network, number, backend)));
            agents.push(agent.spawn().await.unwrap());
        }
        let all_see =
            |count| agents.iter().all(|it| it.members().count(MemberState::Alive) == count);
        sleep(Duration::from_secs(100)).await;
        assert!(all_see(usize::from(count / 2)));
        turn.store(1, Relaxed);
        sleep(Duration::from_secs(60)).await;
        assert!(all_see(count.into()), "{count} agents");
    }
}

#[tokio::test(start_paused = true)]
async fn proxy_without_backend_is_a_seed_that_is_down() {
    for reads_first in [false, true] {
        let network = Network::new();
        let proxy = network.bind(addr(2)).unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = proxy.accept().await {
                if reads_first {
                    let _ = stream.read_to_end(&mut Vec::new()).await;
                }
            }
        });
        let agent = node_builder().name("n1").transport(buffered(network.bind(addr(1)).unwrap()));
        let agent = agent.options(options(1)).join([1, 2].map(|it| addr(it).to_string()));
        let agent = agent.spawn().await.unwrap();
        sleep(Duration::from_secs(11)).await;
        assert!(agent.info().await.unwrap().ready, "it has started the cluster");
    }
}
