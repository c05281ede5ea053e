//! Runs four members with the default settings, each in its own process, over UDP and TCP on
//! loopback. The first one prints how soon it reports a join, a crash and a leave.
//!
//! ```sh
//! cargo run --example cluster
//! ```
//!
//! `swim-cluster/examples/embed.rs` shows more of the library.

use std::error::Error;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, io};

use swim_cluster::{MemberState, Node, NodeBuilder};
use tokio::time::{sleep, timeout};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Time in which new members open the streams by which they notice a crash.
const WARM_UP: Duration = Duration::from_secs(2);
/// Longest wait for a report.
const LIMIT: Duration = Duration::from_secs(60);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    match Vec::from_iter(env::args().skip(1)).as_slice() {
        [] => run_cluster().await,
        [name, seed] => run_member(name, seed).await,
        _ => Err("run this example without arguments".into()),
    }
}

async fn run_cluster() -> Result<()> {
    let a = member("a").spawn().await?;
    println!("a starts a cluster at {}", a.advertise_addr());
    let mut b = start_process(&a, "b").await?;
    let mut c = start_process(&a, "c").await?;
    let mut d = start_process(&a, "d").await?;
    sleep(WARM_UP).await;

    let killed = Instant::now();
    c.kill()?;
    print_report(&a, "c", "is killed", MemberState::Dead, killed).await?;

    let stopped = Instant::now();
    drop(d.stdin.take());
    print_report(&a, "d", "leaves", MemberState::Left, stopped).await?;

    a.leave().await?;
    for process in [&mut b, &mut c, &mut d] {
        // This closes the standard input first.
        process.wait()?;
    }
    Ok(())
}

/// Runs a member until its standard input ends, so that it never outlives the first process.
async fn run_member(name: &str, seed: &str) -> Result<()> {
    let node = member(name).join([seed]).spawn().await?;
    tokio::task::spawn_blocking(|| io::read_to_string(io::stdin())).await??;
    // Without this, the other members report the node as dead.
    node.leave().await?;
    Ok(())
}

fn member(name: &str) -> NodeBuilder {
    // Port 0 picks a free port.
    Node::builder().name(name).bind(([127, 0, 0, 1], 0).into())
}

/// Starts this program again as a member, and waits for its join.
async fn start_process(seed: &Node, name: &str) -> Result<Child> {
    let started = Instant::now();
    let process = Command::new(env::current_exe()?)
        .args([name, &seed.advertise_addr().to_string()])
        .stdin(Stdio::piped())
        .spawn()?;
    print_report(seed, name, "joins", MemberState::Alive, started).await?;
    Ok(process)
}

/// Waits until the observer lists a member in this state, and prints the time since the action.
async fn print_report(
    observer: &Node,
    name: &str,
    action: &str,
    state: MemberState,
    since: Instant,
) -> Result<()> {
    let mut members = observer.watch();
    let report = members.wait_for(|all| all.get(name).is_some_and(|it| it.state == state));
    timeout(LIMIT, report)
        .await
        .map_err(|_| format!("{name} is not {state} after {LIMIT:?}"))??;
    let seconds = since.elapsed().as_secs_f64();
    println!("{name} {action:<11}{} lists it as {state} after {seconds:.3} s", observer.name());
    Ok(())
}
