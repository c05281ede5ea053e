//! A job that runs on one member. Three members start, the leader crashes, and the next one goes
//! on.
//!
//! ```sh
//! cargo run -p swim-cluster --example job
//! ```

use std::error::Error;
use std::time::Duration;

use swim_cluster::{Group, Node, Stopped};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

/// Sends a report every 200 ms, whenever this node leads.
async fn report(node: Node, reports: UnboundedSender<String>) -> Result<(), Stopped> {
    // A real service keeps the default of ten seconds.
    let group = Group::of(3).named("reports").stable_for(Duration::from_secs(1));
    let job = async || {
        while reports.send(node.name().to_owned()).is_ok() {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    node.lead(group, job).await
}

/// Runs the three members. Returns those that ran the job, in order.
pub(crate) async fn run() -> Result<Vec<String>, Box<dyn Error>> {
    let (reports, mut received) = unbounded_channel();
    let (mut nodes, mut seeds) = (Vec::new(), Vec::new());
    for name in ["a", "b", "c"] {
        let node = Node::builder().name(name).bind("127.0.0.1:0".parse()?).join(seeds.clone());
        // On its own thread, the node stays alive even if the job blocks this runtime.
        let node = node.spawn_on_thread().await?;
        node.joined_within(Duration::from_secs(30)).await?;
        tokio::spawn(report(node.clone(), reports.clone()));
        seeds.push(node.advertise_addr().to_string());
        nodes.push(node);
    }

    let mut workers = Vec::from_iter(received.recv().await);
    nodes.remove(0).abort().await;
    while workers.len() < 2 {
        workers.extend(received.recv().await);
        workers.dedup();
    }
    for node in nodes {
        node.leave().await?;
    }
    Ok(workers)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    println!("the job ran on {}", run().await?.join(", then on "));
    Ok(())
}
