//! Runs one member of a library for `tools/scripts/idle.py`, and prints the number of live members
//! after each change.
//!
//! All libraries get the same runtime, and probe or gossip once a second. They are built at
//! optimization level 3, and each member is a process with one thread.
//!
//! foca's identity is the address. `foca-quiet` lacks `periodic_gossip`, so its updates travel only
//! with probes. swim has no key, because foca and chitchat cannot encrypt.

#![forbid(unsafe_code)]

mod foca_driver;

use std::net::SocketAddr;
use std::time::Duration;

use chitchat::transport::UdpTransport;
use chitchat::{ChitchatConfig, ChitchatId, ProtocolVersion};
use swim_cluster::Node;

const USAGE: &str = "usage: swim-idle swim|foca|foca-quiet|chitchat BIND SEED MEMBERS";

type Outcome = Result<(), Box<dyn std::error::Error>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [library, bind, seed, members] = &arguments[..] else { return Err(USAGE.into()) };
    let (bind, seed) = (bind.parse()?, seed.parse()?);
    let lan = foca::Config::new_lan(members.parse()?);
    match library.as_str() {
        "swim" => run_swim(bind, seed).await,
        "foca" => foca_driver::run(bind, seed, lan).await,
        "foca-quiet" => {
            foca_driver::run(bind, seed, foca::Config { periodic_gossip: None, ..lan }).await
        }
        "chitchat" => run_chitchat(bind, seed).await,
        _ => Err(USAGE.into()),
    }
}

async fn run_swim(bind: SocketAddr, seed: SocketAddr) -> Outcome {
    let builder = Node::builder().name(bind.ip().to_string()).bind(bind).allow_plaintext(true);
    let node = builder.join([seed.to_string()]).spawn().await?;
    let mut members = node.watch();
    loop {
        println!("{}", members.borrow_and_update().live_count());
        members.changed().await?;
    }
}

async fn run_chitchat(bind: SocketAddr, seed: SocketAddr) -> Outcome {
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(bind.ip().to_string(), 1, bind),
        cluster_id: "swim".to_owned(),
        gossip_interval: Duration::from_secs(1),
        listen_addr: bind,
        seed_nodes: vec![seed.to_string()],
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3_600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V1,
    };
    let node = chitchat::spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
    let mut members = node.with_chitchat(|node| node.live_nodes_watcher()).await;
    loop {
        println!("{}", members.borrow_and_update().len());
        members.changed().await?;
    }
}
