//! Many checks with few descriptors, on virtual time.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use swim_cluster::internal::lock;

use super::*;
use crate::check::Check;
use crate::local::checks::plan::{DEFAULT_INTERVAL, DEFAULT_TIMEOUT};

const SECOND: Duration = Duration::from_secs(1);
const INTERVAL: Duration = DEFAULT_INTERVAL;

#[derive(Clone, Copy)]
enum Behaviour {
    PassesAfter(Duration),
    Fails,
    Hangs,
    CannotRun,
}
const HEALTHY: Behaviour = Behaviour::PassesAfter(Duration::from_millis(2));

/// A service with the starts and the results of its check.
struct Service {
    behaviour: Behaviour,
    starts: Vec<Instant>,
    results: Vec<Outcome>,
}

struct Host {
    capacity: Arc<Capacity>,
    /// Each run holds a clone.
    open: Arc<()>,
    most_open: AtomicUsize,
}

struct Fake(Arc<Host>, Arc<Mutex<Service>>);

impl Run for Fake {
    async fn prepare(&mut self, _: &Plan) -> Result<(), Failure> {
        Ok(())
    }

    async fn run(&mut self, _: &Plan) -> Result<String, Failure> {
        let open = Arc::clone(&self.0.open);
        self.0.most_open.fetch_max(Arc::strong_count(&open) - 1, Relaxed);
        lock(&self.1).starts.push(Instant::now());
        let behaviour = lock(&self.1).behaviour;
        match behaviour {
            Behaviour::PassesAfter(time) => sleep(time).await,
            Behaviour::Fails => return Err(Failure::Failed("refused".to_owned())),
            Behaviour::Hangs => std::future::pending().await,
            Behaviour::CannotRun => return Err(Failure::NotRun("no descriptor".to_owned())),
        }
        Ok(String::new())
    }

    fn early_result(&mut self, _: &Plan) -> Option<Result<String, Failure>> {
        None
    }

    fn timeout_failure(&self, _: Duration) -> Failure {
        Failure::Failed("timeout".to_owned())
    }
}

fn host(descriptors: usize) -> Arc<Host> {
    let capacity = Arc::new(Capacity::default());
    capacity.set_descriptors(descriptors);
    Arc::new(Host { capacity, open: Arc::default(), most_open: AtomicUsize::new(0) })
}

fn start(host: &Arc<Host>, check: &Check, behaviour: Behaviour) -> Arc<Mutex<Service>> {
    let service = Arc::new(Mutex::new(Service { behaviour, starts: vec![], results: vec![] }));
    let fake = Fake(Arc::clone(host), Arc::clone(&service));
    let mut schedule = Schedule::new(Arc::clone(&host.capacity), fake, LastRun::default());
    let (plan, results) = (check.plan(), Arc::clone(&service));
    tokio::spawn(async move {
        loop {
            let result = schedule.next(&plan).await;
            lock(&results).results.push(result);
        }
    });
    service
}

fn start_many(host: &Arc<Host>, count: usize, behaviour: Behaviour) -> Vec<Arc<Mutex<Service>>> {
    (0..count).map(|_| start(host, &Check::tcp("a:1"), behaviour)).collect()
}

fn has_only_passed(service: &Arc<Mutex<Service>>) -> bool {
    let results = &lock(service).results;
    !results.is_empty() && results.iter().all(Result::is_ok)
}

fn has_failed(service: &Arc<Mutex<Service>>) -> bool {
    lock(service).results.last().is_some_and(Result::is_err)
}

#[tokio::test(start_paused = true)]
async fn first_runs_are_immediate_and_later_ones_spread() {
    let began = Instant::now();
    let services = start_many(&host(1_000), 400, HEALTHY);
    sleep(3 * INTERVAL).await;
    let mut per_second = [0; 10];
    for service in &services {
        let starts = &lock(service).starts;
        assert_eq!(starts[0], began);
        assert!(starts[1] - starts[0] <= INTERVAL);
        assert!((starts[2] - starts[1]).abs_diff(INTERVAL) < SECOND / 100);
        per_second[(starts[2] - began).as_secs() as usize % 10] += 1;
    }
    assert!(per_second.iter().all(|count| (35..=45).contains(count)), "{per_second:?}");
}

/// An agent with a limit of 1,024 files has about 270 for its checks.
#[tokio::test(start_paused = true)]
async fn checks_that_begin_to_hang_spare_the_others() {
    let host = host(270);
    let mut healthy = start_many(&host, 400, HEALTHY);
    healthy.extend(start_many(&host, 6, Behaviour::PassesAfter(3 * SECOND)));
    let (hanging, failing) = (start_many(&host, 3_686, HEALTHY), start_many(&host, 4, HEALTHY));
    sleep(INTERVAL).await;
    hanging.iter().for_each(|service| lock(service).behaviour = Behaviour::Hangs);
    for service in &failing {
        lock(service).behaviour = Behaviour::Fails;
        sleep(INTERVAL * 3 / 2).await;
        assert!(has_failed(service));
    }
    assert!(healthy.iter().all(has_only_passed));
    assert!(hanging.iter().all(has_failed));
    assert!(host.most_open.load(Relaxed) <= 270);

    hanging.iter().for_each(|service| lock(service).behaviour = HEALTHY);
    sleep(2 * INTERVAL).await;
    assert!(!hanging.iter().any(has_failed));
    assert_eq!(host.capacity.not_run(), 0);
}

#[tokio::test(start_paused = true)]
async fn first_runs_do_not_wait_for_all_timeouts() {
    let host = host(270);
    start_many(&host, 3_686, Behaviour::Hangs);
    let healthy = start_many(&host, 410, HEALTHY);
    sleep(INTERVAL / 2).await;
    assert!(healthy.iter().all(has_only_passed));
}

#[tokio::test(start_paused = true)]
async fn single_timeout_waits_for_no_long_outage() {
    let host = host(27);
    start_many(&host, 370, Behaviour::Hangs);
    let service = start(&host, &Check::tcp("a:1"), HEALTHY);
    sleep(60 * INTERVAL).await;
    lock(&service).behaviour = Behaviour::Hangs;
    while !has_failed(&service) {
        sleep(SECOND).await;
    }
    lock(&service).behaviour = HEALTHY;
    sleep(2 * INTERVAL).await;
    assert!(!has_failed(&service));
}

#[tokio::test(start_paused = true)]
async fn slow_commands_pass_as_capacity_allows() {
    let (host, check) = (host(270), Check { command: Some("true".into()), ..Check::default() });
    let slow = Behaviour::PassesAfter(SECOND);
    let services: Vec<_> = (0..400).map(|_| start(&host, &check, slow)).collect();
    sleep(2 * INTERVAL).await;
    assert!(services.iter().all(has_only_passed));
    assert!(host.most_open.load(Relaxed) <= 90);
}

#[tokio::test(start_paused = true)]
async fn overload_starves_no_check() {
    let host = host(40);
    let mut services = start_many(&host, 2_400, Behaviour::PassesAfter(SECOND / 5));
    sleep(2 * INTERVAL).await;
    services.extend(start_many(&host, 5, Behaviour::PassesAfter(SECOND)));
    sleep(6 * INTERVAL).await;
    assert!(services.iter().all(has_only_passed));
}

#[tokio::test(start_paused = true)]
async fn runs_that_fit_are_never_interrupted() {
    let services = start_many(&host(100), 75, Behaviour::Hangs);
    sleep(DEFAULT_TIMEOUT + SECOND / 100).await;
    assert!(services.iter().all(|it| lock(it).results == [Err("timeout".to_owned())]));
}

#[tokio::test(start_paused = true)]
async fn check_that_cannot_run_fails_only_later() {
    let host = host(100);
    let service = start(&host, &Check::tcp("a:1"), HEALTHY);
    sleep(SECOND).await;
    lock(&service).behaviour = Behaviour::CannotRun;
    sleep(4 * INTERVAL).await;
    assert!(has_only_passed(&service));
    assert_eq!(host.capacity.not_run(), 1);
    sleep(INTERVAL + SECOND).await;
    let failure = "the agent cannot run this check: no descriptor".to_owned();
    assert_eq!(lock(&service).results[1..], [Err(failure)]);

    lock(&service).behaviour = HEALTHY;
    sleep(2 * RETRY_PAUSE).await;
    assert!(!has_failed(&service));
    assert_eq!(host.capacity.not_run(), 0);
}

#[tokio::test(start_paused = true)]
async fn timeout_during_a_pause_is_no_result() {
    let service = start(&host(100), &Check::tcp("a:1"), Behaviour::Hangs);
    sleep(SECOND).await;
    lock(&service).behaviour = HEALTHY;
    tokio::time::advance(2 * INTERVAL).await;
    sleep(SECOND).await;
    assert!(has_only_passed(&service));
}
