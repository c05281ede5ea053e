//! Measures many idle agents in one process.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use swim_cluster::diagnostics::Counters;
use swim_cluster::{MemberState, Node};
use swim_measure::{self as proc, format_figure};
use swim_transport::Network;
use tokio::time::{sleep, timeout};

/// Open files of an idle agent: a UDP socket and a TCP listener.
const FILES: usize = 2;
/// Open files of the runtime, and of the streams of agents that are joining.
const MORE_FILES: usize = 300;
/// Number of agents that start at once, and the pause before the next ones.
const AT_A_TIME: usize = 50;
const PAUSE: Duration = Duration::from_millis(50);
/// Maximum time until all members know each other.
const JOIN_LIMIT: Duration = Duration::from_secs(300);
const LOCAL: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);

type Error = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, Clone, clap::Parser)]
pub(crate) struct Arguments {
    /// Agents, each with its own sockets
    #[arg(long, default_value_t = 1_000)]
    agents: usize,
    /// Members of each cluster; 0 for a single cluster
    #[arg(long, default_value_t = 0)]
    clusters_of: usize,
    /// Use a network in memory instead of sockets
    #[arg(long)]
    memory: bool,
    /// Seconds to wait before the measurement, after all members know each other
    #[arg(long, default_value_t = 15)]
    settle: u64,
    /// Seconds of the measurement
    #[arg(long, default_value_t = 30)]
    seconds: u64,
}

impl Arguments {
    pub(crate) fn quick() -> Self {
        Self { agents: 30, clusters_of: 10, memory: false, settle: 1, seconds: 2 }
    }

    /// Returns the number of members in each cluster.
    fn cluster_size(&self) -> usize {
        if self.clusters_of == 0 { self.agents } else { self.clusters_of }
    }
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Error> {
    let needed = arguments.agents * FILES + MORE_FILES;
    let open = if arguments.memory { None } else { proc::open_files() };
    if let Some(open) = open.filter(|&open| open < needed) {
        let agents = arguments.agents;
        let text = format!(
            "{agents} agents need {needed} open files, the limit is {open}: ulimit -n {needed}"
        );
        return Err(text.into());
    }
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.worker_threads(2).enable_all().build()?;
    // Runs in its own task, because the runtime would poll the main task on a third thread.
    let arguments = arguments.clone();
    runtime.block_on(runtime.spawn(measure(arguments)))?
}

async fn measure(arguments: Arguments) -> Result<(), Error> {
    let before = proc::resident();
    let start = Instant::now();
    let agents = start_all(&arguments).await?;
    let joined = start.elapsed();
    print_join(&agents).await?;
    sleep(Duration::from_secs(arguments.settle)).await;
    let then = Count::take(&agents).await?;
    sleep(Duration::from_secs(arguments.seconds)).await;
    let now = Count::take(&agents).await?;
    let memory = proc::resident().zip(before).map(|(now, then)| now.saturating_sub(then));
    print(&arguments, joined, (&then, &now), memory);
    let wanted = arguments.cluster_size();
    let alive = |agent: &&Node| agent.members().count(MemberState::Alive) == wanted;
    let agreed = agents.iter().filter(alive).count();
    println!("\n{agreed} of {} agents see all {wanted} members alive", agents.len());
    Ok(())
}

/// Starts the clusters one after the other. The first agent of each is its seed. Returns when all
/// members know each other.
async fn start_all(arguments: &Arguments) -> Result<Vec<Node>, Error> {
    let network = arguments.memory.then(Network::new);
    let mut agents: Vec<Node> = Vec::with_capacity(arguments.agents);
    let size = arguments.cluster_size();
    for number in 0..arguments.agents {
        let (cluster, seed) = (number / size, number - number % size);
        let seed = agents.get(seed).map(|seed| seed.advertise_addr().to_string());
        let builder = Node::builder()
            .name(format!("node-{number:06}"))
            .cluster(format!("load-{cluster}"))
            .bind(LOCAL.into())
            .join(seed);
        agents.push(match &network {
            Some(network) => builder.transport(network.bind(LOCAL.into())?).spawn().await?,
            None => builder.spawn().await?,
        });
        if number % AT_A_TIME == AT_A_TIME - 1 {
            sleep(PAUSE).await;
        }
    }
    let until = Instant::now() + JOIN_LIMIT;
    for agent in &agents {
        let mut members = agent.watch();
        let all = members.wait_for(|members| members.count(MemberState::Alive) == size);
        if timeout(until.saturating_duration_since(Instant::now()), all).await.is_err() {
            let known = agent.members().len();
            return Err(format!("{} knows {known} of {size} members", agent.name()).into());
        }
    }
    Ok(agents)
}

/// Prints what the join has cost.
async fn print_join(agents: &[Node]) -> Result<(), Error> {
    let Count { cpu, datagrams, bytes, streams, .. } = Count::take(agents).await?;
    let cpu = format_figure(cpu.map(|it| it.as_secs_f64()), 1);
    let [datagrams, bytes, streams] =
        [datagrams, bytes, streams].map(|it| it / agents.len() as u64);
    println!(
        "the join took {cpu} s of CPU time; each agent sent {datagrams} datagrams with {bytes} \
         bytes, and opened {streams} streams"
    );
    Ok(())
}

/// Counters at one moment.
struct Count {
    at: Instant,
    cpu: Option<Duration>,
    /// Datagrams of all agents together.
    datagrams: u64,
    bytes: u64,
    streams: u64,
}

impl Count {
    async fn take(agents: &[Node]) -> Result<Self, Error> {
        let (mut datagrams, mut bytes, mut streams) = (0, 0, 0);
        for agent in agents {
            let Counters { datagrams_sent, datagram_bytes_sent, streams_opened, .. } =
                agent.info().await?.counters;
            datagrams += datagrams_sent;
            bytes += datagram_bytes_sent;
            streams += streams_opened;
        }
        Ok(Self { at: Instant::now(), cpu: proc::cpu(), datagrams, bytes, streams })
    }
}

fn print(arguments: &Arguments, joined: Duration, count: (&Count, &Count), memory: Option<u64>) {
    let (then, now) = count;
    let agents = arguments.agents as f64;
    let seconds = (now.at - then.at).as_secs_f64();
    let cpu = now.cpu.zip(then.cpu).map(|(now, then)| (now - then).as_secs_f64());
    let each = |now: u64, then: u64| (now - then) as f64 / agents / seconds;
    println!(
        "\n| agents | of a cluster | over | all know all | CPU ms/s each | resident KiB each \
         | datagrams/s each | bytes/s each | streams/min each | of one core |"
    );
    println!("|---|---|---|---|---|---|---|---|---|---|");
    println!(
        "| {} | {} | {} | {:.1} s | {} | {} | {:.2} | {:.0} | {:.2} | {} % |",
        arguments.agents,
        arguments.cluster_size(),
        if arguments.memory { "memory" } else { "sockets" },
        joined.as_secs_f64(),
        format_figure(cpu.map(|cpu| cpu * 1e3 / agents / seconds), 3),
        format_figure(memory.map(|memory| memory as f64 / agents), 0),
        each(now.datagrams, then.datagrams),
        each(now.bytes, then.bytes),
        each(now.streams, then.streams) * 60.0,
        format_figure(cpu.map(|cpu| cpu * 100.0 / seconds), 0),
    );
}
