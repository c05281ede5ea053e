//! The rows of the table, for any implementation.

use std::time::Duration;

use rand::distr::Alphanumeric;
use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;

const SECOND: Duration = Duration::from_secs(1);
/// Number of runs of which a time is the median.
const RUNS: usize = 5;

async fn until(mut is_so: impl AsyncFnMut() -> bool) {
    let start = Instant::now();
    while !is_so().await {
        assert!(start.elapsed() < 600 * SECOND, "the cluster does not converge");
        sleep(SECOND / 100).await;
    }
}

async fn until_all_have(cluster: &impl Cluster, members: usize, keys: usize) {
    for member in 0..members {
        until(async || cluster.keys(member).await == keys).await;
    }
}

async fn start<C: Cluster>(members: usize) -> C {
    let mut cluster = C::default();
    for _ in 0..members {
        cluster.add().await;
        // The members' periods are out of step.
        sleep(SECOND / members as u32).await;
    }
    for member in 0..members {
        until(async || cluster.live_members(member).await == members).await;
    }
    sleep(10 * SECOND).await;
    cluster
}

/// Returns a key of 8 bytes, and a value with which both have `size` bytes.
fn pair(random: &mut Pcg64, number: usize, size: usize) -> (String, String) {
    let value = (8..size).map(|_| char::from(random.sample(Alphanumeric))).collect();
    (format!("key/{number:04}"), value)
}

/// Gives each member keys, and waits until all have them.
async fn fill(cluster: &impl Cluster, members: usize, (keys, size): (usize, usize)) {
    let mut random = Pcg64::seed_from_u64(1);
    for member in 0..members {
        cluster.set(member, (0..keys).map(|key| pair(&mut random, key, size)).collect()).await;
    }
    sleep(10 * SECOND).await;
    until_all_have(cluster, members, members * keys).await;
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Returns the bytes per member and second, while each member has a key.
pub(crate) async fn idle<C: Cluster>(members: usize) -> f64 {
    let cluster = start::<C>(members).await;
    for member in 0..members {
        cluster.set(member, vec![("role".to_owned(), "web".to_owned())]).await;
    }
    sleep(30 * SECOND).await;
    let before = cluster.bytes(None);
    sleep(60 * SECOND).await;
    (cluster.bytes(None) - before) as f64 / 60.0 / members as f64
}

/// Returns the seconds until all members have a new key.
pub(crate) async fn one_key<C: Cluster>(members: usize) -> f64 {
    let (cluster, mut random) = (start::<C>(members).await, Pcg64::seed_from_u64(1));
    let mut times = Vec::new();
    for run in 0..RUNS {
        let start = Instant::now();
        cluster.set(run * 7, vec![pair(&mut random, run, 100)]).await;
        until_all_have(&cluster, members, run + 1).await;
        times.push(start.elapsed().as_secs_f64());
        sleep(SECOND * 33 / 10).await;
    }
    median(times)
}

pub(crate) struct Catchup {
    /// From its start, so with its join.
    pub(crate) seconds: f64,
    pub(crate) bytes: f64,
}

/// Measures until a new member has the keys of all others.
pub(crate) async fn newcomer<C: Cluster>(
    members: usize,
    keys: (usize, usize),
    loss: f64,
) -> Catchup {
    let mut cluster = start::<C>(members).await;
    fill(&cluster, members, keys).await;
    cluster.set_loss(loss);
    let (mut times, mut bytes) = (Vec::new(), Vec::new());
    for _ in 0..RUNS {
        let (start, new) = (Instant::now(), cluster.add().await);
        until(async || cluster.keys(new).await == members * keys.0).await;
        times.push(start.elapsed().as_secs_f64());
        // Answers that were sent twice count too.
        sleep(SECOND / 2).await;
        bytes.push(cluster.bytes(Some(new)) as f64);
        sleep(5 * SECOND).await;
    }
    Catchup { seconds: median(times), bytes: median(bytes) }
}

/// Returns the bytes by which the heap of each member grows with 10,000 keys of 100 bytes.
pub(crate) async fn heap<C: Cluster>(heap: impl Fn() -> usize) -> f64 {
    let cluster = start::<C>(100).await;
    let before = heap();
    fill(&cluster, 100, (100, 100)).await;
    sleep(10 * SECOND).await;
    (heap() - before) as f64 / 100.0
}

/// Returns the bytes per member and second, while each writes 100 bytes a second.
pub(crate) async fn all_write<C: Cluster>() -> f64 {
    let (cluster, mut random) = (start::<C>(100).await, Pcg64::seed_from_u64(1));
    let mut before = 0;
    for second in 0..30 {
        if second == 10 {
            before = cluster.bytes(None);
        }
        for member in 0..100 {
            cluster.set(member, vec![pair(&mut random, second % 10, 100)]).await;
            sleep(SECOND / 100).await;
        }
    }
    (cluster.bytes(None) - before) as f64 / 20.0 / 100.0
}
