//! Looks up the host names of checks and of instances with the system's resolver.
//!
//! A lookup blocks a thread, and cannot be cancelled. So each name has one lookup at a time, and
//! names that were slow have few threads of their own. If a name server falls silent, it can still
//! block all threads for a while. Names of the hosts file then use further threads, and other names
//! keep their last result until it is their turn.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fs, io};

use swim_cluster::internal::musl;
use swim_transport::internal::boxed;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

use super::blocking::{SharedValues, on_thread};
use super::failure::Failure;

const THREADS: usize = 32;
const THREADS_FOR_SLOW_NAMES: usize = 8;
const THREADS_FOR_HOSTS_FILE: usize = 2;
/// A lookup that takes longer has waited for a name server that did not answer.
const SLOW_TIME: Duration = Duration::from_millis(900);

/// Addresses with the port 0. They may have a scope.
type Found = Result<Vec<SocketAddr>, Failure>;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Idle,
    /// A lookup waits for a thread.
    Queued,
    Running,
}

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    last: Option<Found>,
    was_slow: bool,
}

/// The lookups of one name.
#[derive(Debug, Default)]
pub(crate) struct Name(watch::Sender<State>);

impl Name {
    /// Waits for the result of the current lookup.
    pub(super) async fn addresses(&self) -> Found {
        let is_settled = |state: &State| match state.phase {
            Phase::Idle => true,
            Phase::Queued => state.last.is_some(),
            Phase::Running => false,
        };
        let last = self.0.subscribe().wait_for(is_settled).await.map(|state| state.last.clone());
        last.ok().flatten().unwrap_or_else(|| Err(Failure::NotRun("no lookup has run".to_owned())))
    }

    /// Waits until no lookup is queued or running.
    pub(crate) async fn ended(&self) {
        let _ = self.0.subscribe().wait_for(|state| state.phase == Phase::Idle).await;
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.0.borrow().phase == Phase::Idle
    }

    /// Returns the addresses, if the last lookup that has ended has found any.
    pub(crate) fn last_addresses(&self) -> Option<Vec<IpAddr>> {
        let state = self.0.borrow();
        let found = state.last.as_ref()?.as_ref().ok()?;
        Some(found.iter().map(|address| address.ip().to_canonical()).collect())
    }

    /// Returns whether the current lookup has not started.
    pub(super) fn is_queued(&self) -> bool {
        self.0.borrow().phase == Phase::Queued
    }

    fn finish(&self, found: Found, was_slow: bool) {
        debug_assert_eq!(self.0.borrow().phase, Phase::Running, "a name has one lookup at a time");
        self.0.send_replace(State { phase: Phase::Idle, last: Some(found), was_slow });
    }
}

/// The calls that block.
#[derive(Debug, Clone, Copy)]
struct System {
    resolve: fn(&str) -> Found,
    is_local: fn(&str) -> bool,
    /// Whether a name is looked up without `resolve`.
    is_replaced: fn(&str) -> bool,
}

/// The lookups of all checks, or those of a DNS server.
#[derive(Debug)]
pub(crate) struct Lookups {
    names: SharedValues<String, Name>,
    threads: Arc<Semaphore>,
    slow_threads: Arc<Semaphore>,
    hosts_threads: Arc<Semaphore>,
    system: System,
}

impl Default for Lookups {
    fn default() -> Self {
        Self {
            names: SharedValues::default(),
            threads: Arc::new(Semaphore::new(THREADS)),
            slow_threads: Arc::new(Semaphore::new(THREADS_FOR_SLOW_NAMES)),
            hosts_threads: Arc::new(Semaphore::new(THREADS_FOR_HOSTS_FILE)),
            system: System { resolve, is_local, is_replaced: musl::is_replaced },
        }
    }
}

impl Lookups {
    /// Uses this function instead of the system's resolver.
    #[cfg(test)]
    pub(crate) fn with_resolver(resolve: fn(&str) -> Found) -> Self {
        Self { system: System { resolve, is_local, is_replaced: |_| false }, ..Self::default() }
    }

    /// Starts a lookup of `host`, unless there is one.
    pub(crate) fn start(&self, host: &str) -> Arc<Name> {
        let name = self.names.get(host.to_owned());
        name.0.send_if_modified(|state| {
            if state.phase != Phase::Idle {
                return false;
            }
            let threads = if state.was_slow { &self.slow_threads } else { &self.threads };
            let (host, system) = (host.to_owned(), self.system);
            if let Ok(thread) = Arc::clone(threads).try_acquire_owned() {
                state.phase = Phase::Running;
                tokio::spawn(boxed(look_up(Arc::clone(&name), host, system, thread)));
            } else {
                state.phase = Phase::Queued;
                let threads = [&self.hosts_threads, threads].map(Arc::clone);
                tokio::spawn(boxed(look_up_later(Arc::downgrade(&name), host, system, threads)));
            }
            true
        });
        name
    }
}

async fn look_up(name: Arc<Name>, host: String, system: System, _thread: OwnedSemaphorePermit) {
    let started = Instant::now();
    let found = if (system.is_replaced)(&host) {
        let found = musl::look_up(&host, 0).await;
        found.or_else(|why| check_descriptors().and(Err(Failure::Failed(why))))
    } else {
        on_thread("lookup", move || (system.resolve)(&host)).await
    };
    name.finish(found, started.elapsed() >= SLOW_TIME);
}

/// Waits for a thread. Does nothing if no check needs the name by then.
async fn look_up_later(
    name: Weak<Name>,
    host: String,
    system: System,
    [hosts_threads, threads]: [Arc<Semaphore>; 2],
) -> Option<()> {
    let mut thread = hosts_threads.acquire_owned().await.ok()?;
    let asked = host.clone();
    if on_thread("lookup", move || Ok((system.is_local)(&asked))).await != Ok(true) {
        drop(thread);
        thread = threads.acquire_owned().await.ok()?;
    }
    let name = name.upgrade()?;
    debug_assert!(name.is_queued(), "no other lookup of a name starts while one is queued");
    name.0.send_modify(|state| state.phase = Phase::Running);
    look_up(name, host, system, thread).await;
    Some(())
}

/// Without a descriptor, a resolver may report that the name does not exist.
fn check_descriptors() -> Result<(), Failure> {
    io::pipe().map(drop).map_err(|it| Failure::NotRun(it.to_string()))
}

fn resolve(host: &str) -> Found {
    check_descriptors()?;
    match (host, 0).to_socket_addrs() {
        Ok(addresses) => Ok(addresses.collect()),
        Err(error) => check_descriptors().and(Err(Failure::of(&error))),
    }
}

/// Returns whether the system probably finds a name without a name server.
fn is_local(host: &str) -> bool {
    let is_listed = |hosts: Vec<u8>| is_in_hosts(host, &String::from_utf8_lossy(&hosts));
    host.eq_ignore_ascii_case("localhost") || fs::read("/etc/hosts").is_ok_and(is_listed)
}

fn is_in_hosts(host: &str, hosts: &str) -> bool {
    let entries = hosts.lines().filter_map(|line| line.split('#').next());
    entries.flat_map(str::split_whitespace).any(|name| name.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use swim_cluster::internal::lock;

    use super::*;

    #[test]
    fn hosts_file_has_aliases_and_comments() {
        let hosts = "10.0.0.1\tdb.example DB # was queue\n#10.0.0.2 old\n";
        let found = ["db", "db.example", "queue", "old", "d"].map(|it| is_in_hosts(it, hosts));
        assert_eq!(found, [true, true, false, false, false]);
    }

    #[tokio::test]
    #[allow(clippy::await_holding_lock, reason = "the lock keeps the name server silent")]
    async fn silent_names_leave_other_names_their_addresses() {
        static SILENCE: Mutex<()> = Mutex::new(());
        let resolve = |host: &str| match host.starts_with("silent") {
            true => {
                drop(lock(&SILENCE));
                Err(Failure::Failed("no answer".to_owned()))
            }
            false => Ok(vec![([127, 0, 0, 1], 0).into()]),
        };
        let lookups = Lookups::with_resolver(resolve);
        let known = lookups.start("known.example");
        assert!(known.addresses().await.is_ok());

        let silence = lock(&SILENCE);
        let same: Vec<_> = (0..100).map(|_| lookups.start("silent.example")).collect();
        assert_eq!(lookups.threads.available_permits(), THREADS - 1);
        let silent: Vec<_> = (0..100).map(|it| lookups.start(&format!("silent{it}"))).collect();
        assert!(lookups.start("localhost").addresses().await.is_ok());
        assert!(lookups.start("known.example").addresses().await.is_ok());
        assert_eq!(silent.iter().filter(|name| !name.is_queued()).count(), THREADS - 1);

        drop(silence);
        for name in silent.iter().chain(&same) {
            assert!(matches!(name.addresses().await, Err(Failure::Failed(_))));
        }
    }
}
