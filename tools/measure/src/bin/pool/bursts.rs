//! The bursts that grow with the cluster, on a real kernel: each member sends its packets to an agent
//! that joins, restarts at once after a crash, returns from a pause, or sends a query.
//!
//! The agent must be ready in time, suspect nobody, and answer the routine probes of the members.
//!
//! Among 10,000 members, on two shared cores with a `net.core.rmem_max` of 4 MiB, expect it to be
//! ready within 0.6 s, and to have all answers to its query within 1.4 s. In the first half second
//! after a restart, 1 or 2 of 100 probes fail.

use std::net::TcpStream;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use crate::agent::Agent;
use crate::member::Member;
use crate::mirror::Mirror;
use crate::{Arguments, Outcome, Table, clients, wait_for};

const SECOND: Duration = Duration::from_secs(1);
/// Time in which gossip reaches nearly all members of a large cluster.
const GOSSIP_TIME: Duration = Duration::from_millis(600);
/// Seconds of a pause before the last pings. The agent returns while its death is still gossiped.
const SECONDS_TO_VERDICT: u32 = 6;
const MONITORS: u32 = 100;
/// Number of members that probe the agent in each second from the start of a burst.
/// A real cluster has one.
const PROBERS: u32 = 10;
/// Seconds for which they do.
const PROBES: u32 = 10;

/// An event, with the incarnation that the agent had before it.
#[derive(Debug, Clone, Copy)]
enum Burst {
    Join,
    Restart(u64),
    Pause(u64),
    Return(u64),
    /// It has the ID of the query instead.
    Query(u64),
}

/// The packets of the members that the agent has not answered.
#[derive(Debug, Default)]
struct Failures {
    /// Validations of its address, checks of its crash, and answers to its query.
    checks: u32,
    /// Each makes it a suspect in the view of one member.
    first_probes: u32,
    /// Each would gossip that suspicion.
    second_probes: u32,
}

/// Starts the agent, prints its figures, and returns it.
pub(crate) fn measure(
    arguments: &Arguments,
    mirror: &Arc<Mirror>,
    seed: &Agent,
    members: Range<u32>,
    table: &mut Table,
) -> Outcome<Agent> {
    let suspicions = |agent: &Agent| agent.metric("swim_suspicions_total");
    let mut report = |what: &str, agent: &Agent, burst, start: Instant, earlier: f64| -> Outcome {
        let at_seed = suspicions(seed)?;
        // The worst case: no packet of the burst is refused.
        while TcpStream::connect(mirror.agents[1]).is_err() && start.elapsed() < 60 * SECOND {
            thread::sleep(Duration::from_millis(1));
        }
        let (ready, failures) = thread::scope(|scope| {
            let failures = scope.spawn(|| send(mirror, members.clone(), burst));
            let has_refuted = || match burst {
                Burst::Return(accused) => mirror.incarnation.load(Relaxed) > accused,
                _ => true,
            };
            let ready =
                wait_for(what, || clients::get(agent.http, "/readyz").map(|_| has_refuted()));
            (ready.map(|()| start.elapsed()), failures.join().expect("the members do not panic"))
        });
        table.row(&format!("{what}, until it is ready"), ready?.as_secs_f64(), "s", Some(10.0));
        let Failures { checks, first_probes, second_probes } = failures?;
        table.row("  members whose packets it does not answer", checks.into(), "", Some(0.0));
        table.row("  local suspicions of it, in 100 probes", first_probes.into(), "", None);
        table.row("  gossiped suspicions of it", second_probes.into(), "", Some(0.0));
        let suspected = suspicions(agent)? - earlier + suspicions(seed)? - at_seed;
        table.row("  members that it or its seed suspects", suspected, "", Some(0.0));
        Ok(())
    };

    let start = Instant::now();
    let mut agent =
        Agent::start(arguments, mirror.agents[1], mirror.agents[0], arguments.data_dir)?;
    report("join", &agent, Burst::Join, start, 0.0)?;

    let (start, incarnation) = (Instant::now(), mirror.incarnation.load(Relaxed));
    agent.restart()?;
    report("restart after a crash", &agent, Burst::Restart(incarnation), start, 0.0)?;

    let (earlier, incarnation) = (suspicions(&agent)?, mirror.incarnation.load(Relaxed));
    agent.signal("STOP")?;
    send(mirror, members.clone(), Burst::Pause(incarnation))?;
    agent.signal("CONT")?;
    report("return from a pause", &agent, Burst::Return(incarnation), Instant::now(), earlier)?;

    let (start, earlier) = (Instant::now(), suspicions(&agent)?);
    let (answers, took) = thread::scope(|scope| -> Outcome<_> {
        let query = scope.spawn(|| agent.query().map(|answers| (answers, start.elapsed())));
        wait_for("the query", || Ok(mirror.query.load(Relaxed) != 0))?;
        report("query", &agent, Burst::Query(mirror.query.load(Relaxed)), start, earlier)?;
        query.join().expect("the query does not panic")
    })?;
    table.row("  missing answers", members.len().saturating_sub(answers) as f64, "", Some(0.0));
    table.row("  until the last answer", took.as_secs_f64(), "s", None);
    Ok(agent)
}

/// Lets each member send its part of a burst, while a few of them probe the agent.
fn send(mirror: &Arc<Mirror>, members: Range<u32>, burst: Burst) -> Outcome<Failures> {
    let (count, mut random) = (members.end - members.start, Pcg64::seed_from_u64(1));
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let (mut parts, mut probes) = (JoinSet::new(), JoinSet::new());
        for (place, number) in (0..).zip(members) {
            let (member, arrival) = (Member::new(mirror, number), random.random());
            let is_among = |some: u32| place % count.div_ceil(some) == 0;
            if is_among(PROBERS) && !matches!(burst, Burst::Pause(_)) {
                probes.spawn(probe(member.clone(), SECOND.mul_f64(arrival)));
            }
            parts.spawn(take_part(member, burst, GOSSIP_TIME.mul_f64(arrival), is_among(MONITORS)));
        }
        let checks = parts.join_all().await.into_iter().sum::<Outcome<u32>>()?;
        let mut all = Failures { checks, ..Failures::default() };
        for failures in probes.join_all().await {
            let Failures { first_probes, second_probes, .. } = failures?;
            all.first_probes += first_probes;
            all.second_probes += second_probes;
        }
        Ok(all)
    })
}

/// Runs the part of one member, which learns of the event after `arrival`. Returns 1 if it fails.
async fn take_part(
    member: Member,
    burst: Burst,
    arrival: Duration,
    is_monitor: bool,
) -> Outcome<u32> {
    sleep(arrival).await;
    match burst {
        Burst::Join => return Ok((!member.validate().await?).into()),
        Burst::Restart(incarnation) => return Ok((!member.check_crash(incarnation).await?).into()),
        Burst::Query(id) => return Ok((!member.answer(id).await?).into()),
        Burst::Return(incarnation) => member.report_death(incarnation)?,
        Burst::Pause(incarnation) => {
            for _ in 0..SECONDS_TO_VERDICT {
                if is_monitor {
                    member.ping_suspect(incarnation)?;
                }
                sleep(SECOND).await;
            }
            member.ping_suspect(incarnation)?;
        }
    }
    Ok(0)
}

/// Probes the agent once in each second, after `delay`. A failed probe is repeated at once.
async fn probe(member: Member, delay: Duration) -> Outcome<Failures> {
    sleep(delay).await;
    let mut failures = Failures::default();
    for _ in 0..PROBES {
        let next = Instant::now() + SECOND;
        if !member.probe().await? {
            failures.first_probes += 1;
            failures.second_probes += u32::from(!member.probe().await?);
        }
        sleep_until(next.into()).await;
    }
    Ok(failures)
}
