//! Measures a real agent in a cluster as large as the largest that Consul was tested with.
//!
//! ```sh
//! cargo build --release
//! cargo run --release -p swim-measure --bin pool
//! ```
//!
//! A first agent, the seed, gets the records and services of all simulated members. A second agent
//! then joins through it and is measured, while members and instances change. The exit code is 1 if
//! it misses a goal, or if its counts of members and instances are wrong at the end.
//!
//! When that agent fetches keys from a simulated member or compares lists with it, the seed answers
//! in that member's place. No packet is encrypted or lost. Members have a zone and names of 46
//! bytes. A tenth of the DNS questions are for a service with 5,000 instances.
//!
//! With `--bursts`, 10,000 members do not change. They send the agent their [`bursts`] when it joins,
//! restarts after a crash, returns from a pause, and sends a query. That needs `ulimit -n` above
//! their number.
//!
//! It needs Linux, where the loopback has all addresses of 127.0.0.0/8.
#![forbid(unsafe_code)]

mod agent;
mod bursts;
mod clients;
mod member;
mod mirror;
mod population;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use clap::Parser;

use agent::Agent;
use mirror::Mirror;
use population::{Counts, LARGE_SERVICE, Population};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Measures a real agent among simulated members.
#[derive(Debug, Parser)]
struct Arguments {
    /// Use a small cluster, and check only that the agent follows it
    #[arg(long)]
    quick: bool,
    /// Measure the bursts at a join, a restart, a pause and a query instead
    #[arg(long)]
    bursts: bool,
    /// The program
    #[arg(long, default_value = "target/release/swim")]
    swim: PathBuf,
    /// Simulated members
    #[arg(long, default_value = "65000", default_value_if("quick", "true", "2500"))]
    #[arg(default_value_if("bursts", "true", "10000"))]
    #[arg(value_parser = clap::value_parser!(u32).range(100..=1_000_000))]
    members: u32,
    /// Their instances of services
    #[arg(long, default_value = "170000", default_value_if("quick", "true", "3000"))]
    #[arg(default_value_if("bursts", "true", "26000"))]
    instances: u32,
    /// Values of the metadata `zone`; with 0, members have no metadata
    #[arg(long, default_value_t = 3)]
    zones: u32,
    /// Duration of the measurement after the join
    #[arg(long, default_value = "60", default_value_if("quick", "true", "3"))]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// Give the measured agent a data directory
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set)]
    data_dir: bool,
    /// Further flags for both agents, after `--`
    #[arg(last = true)]
    flags: Vec<String>,
}

fn main() -> Outcome<ExitCode> {
    let arguments = Arguments::parse();
    let Arguments { members, instances, zones, .. } = arguments;
    if instances < members {
        return Err(format!("{instances} instances are too few for {members} members").into());
    }
    let (mirror, listener) = Mirror::bind()?;
    let mut population = Population::new(&mirror, members, instances, zones);
    mirror.serve(listener, population.records());
    let seed = Agent::start(&arguments, mirror.agents[0], mirror.address(0), false)?;
    wait_for("the seed's members", || Ok(seed.counts()?.members > members))?;
    population.load_seed()?;
    wait_for_counts(&seed, population.counts(1))?;
    println!("{members} members, {instances} instances, {zones} zones");

    let mut table = Table { has_goals: !arguments.quick, has_missed: false };
    let agent = if arguments.bursts {
        bursts::measure(&arguments, &mirror, &seed, population.live(), &mut table)?
    } else {
        thread::scope(|scope| {
            let (running, end) = mpsc::channel();
            let changes = scope.spawn(|| population.change_until(end));
            let measured = measure(&arguments, &mirror, &seed, &mut table);
            drop(running);
            changes.join().expect("the changes do not panic").and(measured)
        })?
    };
    wait_for_counts(&agent, population.counts(2))?;
    Ok(if table.has_missed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Prints figures, and compares them with their goals.
struct Table {
    has_goals: bool,
    has_missed: bool,
}

impl Table {
    fn row(&mut self, what: &str, figure: f64, unit: &str, goal: Option<f64>) {
        let goal = goal.filter(|_| self.has_goals);
        self.has_missed |= goal.is_some_and(|goal| figure > goal);
        let verdict = |goal| format!("{} {goal}", if figure <= goal { "meets" } else { "MISSES" });
        println!("{what:<56}{figure:>9.2} {unit:<5}{}", goal.map(verdict).unwrap_or_default());
    }
}

/// Starts the agent, prints its figures, and returns it.
fn measure(
    arguments: &Arguments,
    mirror: &Mirror,
    seed: &Agent,
    table: &mut Table,
) -> Outcome<Agent> {
    let mut row = |what: &str, figure, unit: &str, goal| table.row(what, figure, unit, goal);

    let (start, seed_cpu) = (Instant::now(), seed.cpu()?);
    let agent = Agent::start(arguments, mirror.agents[1], mirror.agents[0], arguments.data_dir)?;
    // DNS fails until the agent has fetched all services.
    wait_for("the join", || clients::ask_once(agent.dns).map(|()| true))?;
    row("join, until DNS answers", start.elapsed().as_secs_f64(), "s", Some(10.0));
    row("  processor time", agent.cpu()?, "s", None);
    row("  processor time of its peers", seed.cpu()? - seed_cpu, "s", None);
    let found = agent.counts()?.instances;
    if found < arguments.instances / 50 * 49 {
        return Err(format!("DNS answers with only {found} instances").into());
    }

    let (start, cpu, bytes) = (Instant::now(), agent.cpu()?, agent.bytes_sent()?);
    let times = clients::ask(agent.dns, mirror, arguments.seconds)?;
    let seconds = start.elapsed().as_secs_f64();
    row("share of a core", (agent.cpu()? - cpu) / seconds * 100.0, "%", Some(5.0));
    row("sent to members", (agent.bytes_sent()? - bytes) / seconds / 1e3, "kB/s", None);
    row("resident memory", agent.memory("VmRSS:")?, "MiB", None);
    row("  its peak since the start", agent.memory("VmHWM:")?, "MiB", Some(200.0));
    for (percent, goal) in [(50, None), (99, Some(5.0)), (100, None)] {
        let time = times[(times.len() - 1) * percent / 100].as_secs_f64();
        row(&format!("DNS answers, {percent} % within"), time * 1e3, "ms", goal);
    }

    let (time, cpu) = (Duration::from_secs(arguments.seconds.into()) / 3, agent.cpu()?);
    thread::sleep(time);
    row(
        "share of a core without DNS",
        (agent.cpu()? - cpu) / time.as_secs_f64() * 100.0,
        "%",
        None,
    );
    let health = format!("/v1/health/service/{LARGE_SERVICE}?passing");
    let (start, cpu) = (Instant::now(), agent.cpu()?);
    clients::follow(agent.consul, &health, time)?;
    let share = (agent.cpu()? - cpu) / start.elapsed().as_secs_f64();
    row("  with one blocking query", share * 100.0, "%", None);
    for (server, path) in [
        (agent.http, "/metrics"),
        (agent.http, "/v1/members"),
        (agent.http, "/v1/services"),
        (agent.consul, &health),
    ] {
        let start = Instant::now();
        clients::get(server, path)?;
        row(&format!("GET {path}"), start.elapsed().as_secs_f64() * 1e3, "ms", None);
    }
    row("peak of the memory after these", agent.memory("VmHWM:")?, "MiB", None);
    Ok(agent)
}

fn wait_for_counts(agent: &Agent, expected: Counts) -> Outcome {
    wait_for(&format!("{expected:?}"), || match agent.counts()? {
        found if found == expected => Ok(true),
        found => Err(format!("the agent has {found:?}").into()),
    })
}

/// Waits for a condition. Its errors count only at the end, because an agent may still be starting.
fn wait_for(what: &str, is_done: impl Fn() -> Outcome<bool>) -> Outcome {
    let deadline = Instant::now() + Duration::from_secs(120);
    loop {
        match is_done() {
            Ok(true) => return Ok(()),
            _ if Instant::now() < deadline => thread::sleep(Duration::from_millis(100)),
            last => return Err(format!("timeout while waiting for {what}: {last:?}").into()),
        }
    }
}
