//! Soak test: does anything grow, in hours of churn, loss and partitions?
//!
//! ```sh
//! cargo run --release -p swim-measure --bin soak                   # 100 agents for an hour
//! cargo run --release -p swim-measure --bin soak -- --seconds 600
//! cargo run --release -p swim-measure --bin soak -- --quick
//! ```
//!
//! Run it after a change to a table or queue. It needs 1 GB of memory, 8,000 file descriptors and a
//! core.
//!
//! The test runs one cluster of real agents with UDP and TCP in one process. Each agent has its own
//! loopback address (127.45.x.y, so Linux only). A third of them have a data directory, and packets
//! are encrypted. All the time agents crash, leave and return with the same or another name. They
//! change their metadata, keys and services, and send events and queries. Datagrams are lost,
//! sometimes in bursts, and some agents are isolated for a while. A fifth of the agents runs all
//! the time.
//!
//! After the churn, all views must become equal. After the last agent has stopped, nothing may
//! remain of them. A seed decides all actions, but not their exact times.
//! `report.rs` has the measurements and the limits that fail a run.
//!
//! The archive of events and the history of incidents must fill in the first quarter. That takes
//! 33,000 events and about 2,000 starts, so a shorter or starved run can fail without a leak. The
//! last versions of the keys of reaped members still add up after that: about 70 bytes for each of
//! up to 65,536 names.
//!
//! Virtual time runs three hours in a few minutes. It also suits `--quic` and a heap profiler:
//!
//! ```sh
//! cargo run --release -p swim-measure --bin soak -- --virtual-time --agents 12 --staying 9 \
//!   --life 10 --retention 30 --seconds 12000 --events 0.6 --seed 2
//! ```
//!
//! On an overloaded machine, the test reports false deaths without failing. It detects the overload
//! by `swim_late_wakeups_total`.
#![forbid(unsafe_code)]

mod arguments;
mod churn;
mod data;
mod fleet;
mod life;
mod records;
mod report;
mod sample;
mod security;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use clap::Parser as _;
use swim_measure as proc;
use swim_transport::Network;
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use arguments::Arguments;
use churn::Churn;
use fleet::Fleet;
use life::Common;
use records::Records;
use report::End;
use sample::{Process, Replay};
use security::Security;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Open files of an agent: two sockets, a lock and a log, and above all the links for keys.
const FILES: usize = 80;
/// Maximum time until views are equal, and until all tasks have ended.
const TIME_LIMIT: Duration = Duration::from_secs(180);
/// Time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Number of panics of any thread or task so far.
static PANICS: AtomicUsize = AtomicUsize::new(0);

fn main() -> Result<ExitCode, Error> {
    let arguments = Arguments::parse().completed();
    // An agent of a small cluster has fewer peers to link to.
    let each = if arguments.virtual_time { 0 } else { FILES.min(arguments.agents * 3 / 2) };
    let (needed, open) = (arguments.agents * each, proc::open_files());
    if let Some(open) = open.filter(|&open| open < needed) {
        let agents = arguments.agents;
        let text = format!(
            "{agents} agents need {needed} open files, the limit is {open}: ulimit -n {needed}"
        );
        return Err(text.into());
    }
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        PANICS.fetch_add(1, Relaxed);
        default_hook(panic);
    }));
    let runtime = match arguments.virtual_time {
        true => Builder::new_current_thread().enable_time().start_paused(true).build()?,
        false => Builder::new_multi_thread().worker_threads(2).enable_all().build()?,
    };
    // Runs in its own task, because the runtime would poll the main task on a third thread.
    let passes = runtime.block_on(runtime.spawn(soak(arguments)))??;
    Ok(if passes { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Data directories of a run, removed at its end.
struct Root(PathBuf);

impl Root {
    fn new() -> Result<Self, Error> {
        let path = std::env::temp_dir().join(format!("swim-soak-{}", std::process::id()));
        std::fs::create_dir_all(&path)?;
        Ok(Self(path))
    }
}

impl Drop for Root {
    fn drop(&mut self) {
        // Files that cannot be removed stay in the temporary directory.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

async fn soak(arguments: Arguments) -> Result<bool, Error> {
    let root = Root::new()?;
    let records = Arc::<Records>::default();
    let security = Security::new(&arguments)?;
    let network = arguments.virtual_time.then(Network::new);
    let replay = Replay::measure(&security)?;
    let retention = Duration::from_secs(arguments.retention);
    let common = Common { security, network, retention, records: Arc::clone(&records) };
    let (sender, stopped) = mpsc::unbounded_channel();
    let fleet = Fleet::new(common, arguments.agents, &root.0, sender);
    let mut churn = Churn::new(&arguments, replay, fleet, stopped);
    let before = Process::now();
    let (agents, seconds) = (arguments.agents, arguments.seconds);
    println!("{agents} agents, {seconds} s of churn, seed {}", arguments.seed);
    churn.start().await?;
    let (difference, joined) = equal(&churn.fleet).await;
    if let Some(difference) = difference {
        return Err(format!("views were never equal: {difference}").into());
    }
    println!("all know all after {joined:.1} s");
    churn.run().await?;
    churn.close().await;
    let (difference, equal_after) = equal(&churn.fleet).await;
    let infos = churn.fleet.infos().await;
    let counted = churn.fleet.counted(&infos);
    churn.fleet.end_all().await;
    let after = ended(before).await;
    let (lives, tally, panics) = (churn.fleet.lives, records.tally(), PANICS.load(Relaxed));
    let end = End { before, after, difference, equal_after, lives, tally, counted, panics };
    Ok(report::print(&arguments, &churn.samples, &end))
}

/// Waits until all views are equal. Returns the remaining difference, if any, and the seconds that
/// passed.
async fn equal(fleet: &Fleet) -> (Option<String>, f64) {
    let start = Instant::now();
    loop {
        let difference = fleet.difference();
        let took = start.elapsed();
        if difference.is_none() || took > TIME_LIMIT {
            return (difference, took.as_secs_f64());
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Waits until the process has as few tasks and threads as before the start. Idle threads end after
/// a while.
async fn ended(before: Process) -> Process {
    let start = Instant::now();
    loop {
        let now = Process::now();
        let is_back = now.tasks <= before.tasks && now.threads <= before.threads;
        if is_back || start.elapsed() > TIME_LIMIT {
            return now;
        }
        sleep(CHECK_INTERVAL).await;
    }
}
