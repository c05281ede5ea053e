//! `GET /v1/info`: state, health and counters of the agent.

use std::collections::BTreeMap;
use std::time::SystemTime;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use swim_cluster::diagnostics::{Coordinate, Info};

use crate::metrics::{self, Counter};
use crate::openapi::Operation;
use crate::routes::{events, health, history};
use crate::types::{
    CertificateBody, ConvergenceBody, CoordinateBody, InfoBody, InfoQuery, IsolatedBody,
    MemberCounts, MissingBody, StandstillBody, UnansweredBody, millis,
};
use crate::{Admin, ApiError, Shared, field_descriptions, with_flags};

/// Maximum number of accusations in the response.
const MAX_ACCUSATIONS: usize = 8;

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "getInfo", "Get the state, settings and counters of the agent")
        .query::<InfoQuery>()
        .json::<InfoBody>("The state of the agent.")
}

/// Responds with the state of the agent. `?explain=true` adds a description of each field.
pub(crate) async fn info(
    State(admin): Shared,
    query: Result<Query<InfoQuery>, QueryRejection>,
) -> Result<Json<InfoBody>, ApiError> {
    let Query(InfoQuery { explain }) = query?;
    let info = admin.node.info().await?;
    let accusations = history::bodies(admin.node.accusations(MAX_ACCUSATIONS).await?);
    let counters = metrics::counters(&admin, &info);
    let glossary = if explain { Some(field_descriptions::all(&counters)) } else { None };
    Ok(Json(InfoBody { glossary, accusations, ..body(info, counters, &admin) }))
}

fn body(info: Info, counters: BTreeMap<String, Counter>, admin: &Admin) -> InfoBody {
    let members = info.counts;
    let unready = health::detailed_error(admin, &info);
    InfoBody {
        address: info.advertise_addr.to_string(),
        bind_address: info.local_addr.to_string(),
        http_address: admin.settings.address.clone(),
        started: events::rfc3339(admin.started),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        sealing: sealing(admin).to_owned(),
        certificate: info.certificate_expiry.map(|expiry| CertificateBody {
            expires: events::rfc3339(expiry),
            expires_in_ms: millis(expiry.duration_since(SystemTime::now()).unwrap_or_default()),
            problem: info.certificate_problem.map(|problem| problem.to_string()),
        }),
        state: info.state.to_string(),
        incarnation: info.incarnation.to_string(),
        uptime_ms: millis(info.uptime),
        ready: unready.is_none(),
        unready,
        unreached: info.unreached.map(|unreached| with_flags(&unreached.to_string())),
        isolated: info.isolation.map(|isolation| IsolatedBody {
            since: events::rfc3339(isolation.since),
            age_ms: millis(isolation.lasted),
        }),
        local_health: info.local_health,
        members: MemberCounts {
            alive: members.alive,
            suspect: members.suspect,
            dead: members.dead,
            left: members.left,
        },
        members_held: info.members_held,
        max_members: info.max_members,
        allow: info.allow.iter().map(ToString::to_string).collect(),
        probe_interval_ms: millis(info.probe_interval),
        suspicion_timeout_ms: millis(info.suspicion_timeout),
        tolerate_pause_ms: millis(info.tolerate_pause),
        updates_waiting: info.updates_waiting,
        events_waiting: info.notices_waiting,
        notices_waiting: info.notices_waiting,
        queries_open: info.queries_open,
        streams_open: admin.streams_open(),
        join_attempts: info.join_attempts,
        unanswered_seeds: info.unanswered_seeds.into_iter().map(UnansweredBody::from).collect(),
        coordinate: info.coordinate.map(coordinate_body),
        view_hash: format!("{:016x}", info.view_hash),
        convergence: ConvergenceBody {
            avg_rounds_to_converge: info.convergence.avg_rounds_to_converge,
            message_overhead: info.convergence.message_overhead,
            false_positive_rate: info.convergence.false_positive_rate,
        },
        counters: counters.into_iter().map(|(name, counter)| (name, counter.value)).collect(),
        standstill: info.standstill.map(|last| StandstillBody {
            lasted_ms: millis(last.lasted),
            age_ms: millis(last.ago),
        }),
        members_missing: MissingBody {
            count: info.members_missing.count,
            names: info.members_missing.names.clone(),
        },
        #[cfg(feature = "catalog")]
        services: admin.catalog.as_ref().map(swim_catalog::Catalog::summary),
        glossary: None,
        accusations: Vec::new(),
        name: info.name,
        cluster: info.cluster,
    }
}

/// Returns the encryption mode.
#[cfg(feature = "seal")]
fn sealing(admin: &Admin) -> &'static str {
    admin.node.sealing().map_or("off", |mode| mode.name())
}

/// The node may encrypt without the feature `seal` of this crate.
#[cfg(not(feature = "seal"))]
fn sealing(_: &Admin) -> &'static str {
    "unknown"
}

fn coordinate_body(coordinate: Coordinate) -> CoordinateBody {
    CoordinateBody {
        position_ms: coordinate.position().map(|axis| f64::from(axis) / 1e3),
        height_ms: coordinate.height().as_secs_f64() * 1e3,
        error: coordinate.error(),
    }
}
