//! The inputs of a member's own services: requests to Consul's API, and the stored files.
//!
//! The input is a list of steps with a zero byte between them. The first byte of a step is its
//! kind. Most steps are text, so that real requests and files can be seeds.
//!
//! | kind | rest |
//! |---|---|
//! | `P`, `G` | a path below `/v1/` for PUT or GET, a line break, and the body |
//! | `B` | the choices for a generated registration |
//! | `F`, `X` | a route and a filter as text; the choices for a generated filter |
//! | `W` | the seconds to wait, in one byte |
//! | `0`, `1`, `2` | the new contents of a file, for a restart |
//! | `D` | the choices for damage to a file, for a restart |
//! | `R` | nothing: a restart |

mod bodies;
mod client;
mod files;
mod filters;

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::Method;
use swim_catalog::{Catalog, CheckState, OwnService};

use crate::offline::{block_on, settle, start};
use crate::source::Source;
use client::Client;
use files::{DataDir, Expectation};

const MAX_STEPS: usize = 24;
/// Stored reports age by the system clock, so one with a shorter TTL may expire during a restart.
const LONG_TTL: Duration = Duration::from_secs(600);
/// The driver takes a jump for a pause, and reads its sockets for some milliseconds before commands.
const CATCH_UP: Duration = Duration::from_millis(20);

/// Runs a member whose checks contact no host.
///
/// # Panics
/// - A running service is invalid, has a command, or is listed with other fields.
/// - A refused request changes a service, or an answer is no JSON.
/// - A filter selects the wrong rows.
/// - A restart changes a service, a maintenance or the last report.
/// - One damaged byte costs more than one service, or is not reported.
pub fn catalog(bytes: &[u8]) {
    let steps = bytes.split(|byte| *byte == 0).filter_map(<[u8]>::split_first).take(MAX_STEPS);
    let mut steps = steps.map(|(kind, rest)| (*kind, rest)).peekable();
    let is_restart = |(kind, _): &(u8, &[u8])| b"012DR".contains(kind);
    let mut directory = steps.clone().any(|it| is_restart(&it)).then(DataDir::new);
    let mut before = State::default();
    loop {
        let mut expectation = Expectation::Same;
        while let (Some(step), Some(directory)) = (steps.next_if(is_restart), &mut directory) {
            expectation = directory.change(step, expectation);
            if step.0 == b'R' {
                break;
            }
        }
        before = block_on(async {
            let (_node, catalog) = start(directory.as_ref().map(DataDir::path)).await;
            before.check_restart(&catalog, expectation);
            check_listing(&catalog).await;
            let (mut client, mut reported) = (Client::new(&catalog), Vec::new());
            while let Some(next) = steps.next_if(|it| !is_restart(it)) {
                reported = step(&catalog, &mut client, next).await;
                check_listing(&catalog).await;
            }
            catalog.save().await.expect("a working disk");
            State { reported, ..State::of(&catalog) }
        });
        if steps.peek().is_none() {
            return;
        }
    }
}

/// Returns the checks that got a report which must outlast a restart.
async fn step(catalog: &Catalog, client: &mut Client, (kind, rest): (u8, &[u8])) -> Vec<Reported> {
    let (source, mut lines) = (&mut Source::new(rest), rest.splitn(2, |byte| *byte == b'\n'));
    let path = String::from_utf8_lossy(lines.next().unwrap_or_default());
    match kind {
        b'P' => return put(catalog, client, &path, lines.next().unwrap_or_default()).await,
        b'B' => {
            let (path, body) = bodies::registration(source);
            put(catalog, client, path, body.to_string().as_bytes()).await;
        }
        b'G' => _ = client.call(Method::GET, &path, &[]).await,
        b'F' => filters::check_text(client, source).await,
        b'X' => filters::check_generated(client, &catalog.own_services(), source).await,
        b'W' => {
            // One jump, because a TTL of 10 ms would expire thousands of times.
            tokio::time::advance(Duration::from_secs(source.byte().into())).await;
            tokio::time::sleep(CATCH_UP).await;
        }
        _ => {}
    }
    Vec::new()
}

async fn put(catalog: &Catalog, client: &mut Client, path: &str, body: &[u8]) -> Vec<Reported> {
    let (before, mut reported) = (State::of(catalog), Vec::new());
    if client.call(Method::PUT, path, body).await.is_none() {
        before.assert_same(&State::of(catalog));
    } else if let Some(("pass" | "warn" | "fail" | "update", id)) =
        path.strip_prefix("agent/check/").and_then(|it| it.split('?').next()?.split_once('/'))
        && !id.contains('%')
    {
        for OwnService { service, checks, .. } in catalog.own_services() {
            for (check, state) in service.checks.iter().zip(checks) {
                if state.id == id && check.ttl >= Some(LONG_TTL) {
                    reported.push((service.id().to_owned(), state));
                }
            }
        }
    }
    reported
}

/// Checks that other members would read each running service as it was given.
async fn check_listing(catalog: &Catalog) {
    let before = catalog.own_services();
    settle().await;
    let (own, mut listed) = (catalog.own_services(), catalog.infos(None));
    if own != before {
        // A timer has just fired, and the index may not have followed yet.
        return;
    }
    listed.sort_by(|one, other| one.id.cmp(&other.id));
    assert_eq!(own.len(), listed.len());
    for (OwnService { service, status, .. }, it) in own.iter().zip(&listed) {
        service.validate().expect("a valid service");
        assert!(service.checks.iter().all(|check| check.command.is_none()));
        assert!(service.name.eq_ignore_ascii_case(&it.service));
        assert_eq!(
            (service.id(), service.port(), &service.tags, &service.metadata, *status),
            (it.id.as_str(), it.location.port(), &it.tags, &it.metadata, it.status)
        );
    }
}

/// A check after the ID of its service.
type Reported = (String, CheckState);

/// The state that outlasts a restart.
#[derive(Default)]
struct State {
    services: BTreeMap<String, OwnService>,
    host_maintenance: Option<String>,
    reported: Vec<Reported>,
}

impl State {
    fn of(catalog: &Catalog) -> Self {
        let with_id = |own: OwnService| (own.service.id().to_owned(), own);
        let services = catalog.own_services().into_iter().map(with_id).collect();
        Self { services, host_maintenance: catalog.host_maintenance(), reported: Vec::new() }
    }

    /// Returns the services that are changed or gone, unless their own checks may remove them.
    fn lost_in(&self, after: &Self) -> Vec<&OwnService> {
        let is_lost = |old: &&OwnService| match after.services.get(old.service.id()) {
            Some(new) => new.service != old.service,
            None => old.service.checks.iter().all(|check| check.remove_after.is_none()),
        };
        self.services.values().filter(is_lost).collect()
    }

    fn assert_same(&self, after: &Self) {
        let lost = self.lost_in(after);
        assert!(lost.is_empty(), "{lost:?} became {:?}", after.services);
        assert_eq!(self.host_maintenance, after.host_maintenance);
        for (id, new) in &after.services {
            assert_eq!(self.services.get(id).map(|old| &old.maintenance), Some(&new.maintenance));
        }
        for (id, check) in &self.reported {
            let new = after.services.get(id);
            assert!(new.is_none_or(|new| new.checks.contains(check)), "{check:?} became {new:?}");
        }
    }

    fn check_restart(&self, catalog: &Catalog, expectation: Expectation) {
        let after = Self::of(catalog);
        match expectation {
            Expectation::Same => self.assert_same(&after),
            Expectation::OneLoss => {
                let lost = self.lost_in(&after);
                assert!(lost.len() <= 1, "one byte has cost {lost:?}");
                assert!(lost.is_empty() || !catalog.storage_problems().is_empty());
            }
            Expectation::Anything => {}
        }
    }
}
