//! A job that runs on one member. Three members start, the leader crashes, and the next one goes
//! on.
//!
//! ```sh
//! cargo run -p swim-cluster --example job
//! ```
//!
//! The lead is a hint and no lock, so the job must tolerate a round that runs twice.

use std::error::Error;
use std::time::Duration;

use swim_cluster::{LeaderWatch, Node, Stopped};
use tokio::sync::mpsc;

/// Size of the complete cluster.
const EXPECTED: usize = 3;
/// Time for which a member must be live before it leads. A real service takes ten seconds or more.
const STABLE_FOR: Duration = Duration::from_secs(1);

/// Runs `job` whenever this node leads, and drops it when the lead is lost.
async fn run_while_leading(mut leader: LeaderWatch, job: impl AsyncFn()) -> Result<(), Stopped> {
    loop {
        leader.wait_for(|it| it.is_leader).await?;
        tokio::select! {
            biased;
            lost = leader.wait_for(|it| !it.is_leader) => drop(lost?),
            () = job() => {}
        }
    }
}

/// Runs the three members. Returns those that ran the job, in order.
pub(crate) async fn run() -> Result<Vec<String>, Box<dyn Error>> {
    let (reports, mut received) = mpsc::unbounded_channel();
    let (mut nodes, mut seeds) = (Vec::new(), Vec::new());
    for name in ["a", "b", "c"] {
        let node = Node::builder().name(name).bind("127.0.0.1:0".parse()?).join(seeds.clone());
        // On its own thread, the node stays alive even if the job blocks this runtime.
        let node = node.standby(true).spawn_on_thread().await?;
        node.joined().await?;
        seeds.push(node.advertise_addr().to_string());
        let (leader, reports) = (node.watch_leader(STABLE_FOR, EXPECTED), reports.clone());
        tokio::spawn(run_while_leading(leader, async move || {
            let _ = reports.send(name.to_owned());
            tokio::time::sleep(Duration::from_millis(200)).await;
        }));
        // Until now, the member could have got the lead without being able to run the job.
        node.set_standby(false).await?;
        nodes.push(node);
    }

    let mut workers = Vec::from_iter(received.recv().await);
    nodes.remove(0).abort().await;
    while let Some(worker) = received.recv().await {
        if !workers.contains(&worker) {
            workers.push(worker);
            break;
        }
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
