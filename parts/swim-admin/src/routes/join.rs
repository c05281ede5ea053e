//! `POST /v1/join`: joins a cluster.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::{JoinError, Node, Unanswered};
use tokio::time::{Instant, sleep};

use crate::address::seed;
use crate::body::RequestBody;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::{Admin, Shared, flags};

/// Maximum number of addresses in one request to join.
pub const MAX_ADDRESSES: usize = 64;
/// Time in which a member must confirm that it reaches the agent. Its pings time out after 3 s.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Body of `POST /v1/join`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with addresses")]
pub struct JoinRequest {
    /// Seeds, each as `HOST[:PORT]`, `srv:NAME` or `mdns:NAME`. If at least one is valid, the
    /// response lists the invalid ones in `unanswered`.
    #[schemars(length(min = 1, max = MAX_ADDRESSES), example = ["127.0.0.1:7947"])]
    pub addresses: Vec<String>,
}

/// Answer to `POST /v1/join`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "JoinResult")]
pub struct JoinBody {
    /// Number of addresses that answered.
    pub joined: usize,
    /// Addresses that did not answer.
    pub unanswered: Vec<UnansweredBody>,
    /// Why a restarted agent will not know the new members, if their addresses cannot be stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_stored: Option<String>,
}

/// An address that did not answer a join.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "UnansweredSeed")]
pub struct UnansweredBody {
    /// The address as it was given.
    pub address: String,
    pub why: String,
}

impl From<Unanswered> for UnansweredBody {
    fn from(Unanswered { address, why, .. }: Unanswered) -> Self {
        Self { address, why }
    }
}

/// Returns each cause once, after the first seeds that have it.
pub fn by_cause(seeds: &[UnansweredBody]) -> String {
    const NAMED: usize = 3;
    let mut causes: Vec<(&str, Vec<&str>)> = Vec::new();
    for UnansweredBody { address, why } in seeds {
        match causes.iter_mut().find(|(cause, _)| cause == why) {
            Some((_, addresses)) => addresses.push(address),
            None => causes.push((why, vec![address])),
        }
    }
    let describe = |(why, addresses): (&str, Vec<&str>)| {
        let named = addresses.iter().take(NAMED).map(|it| it.escape_debug().to_string());
        let named = Vec::from_iter(named).join(", ");
        match addresses.len().saturating_sub(NAMED) {
            0 => format!("{named}: {why}"),
            more => format!("{named} and {more} more: {why}"),
        }
    };
    Vec::from_iter(causes.into_iter().map(describe)).join("; ")
}

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "join", "Join a cluster")
        .details(
            "The response comes when each seed has answered, failed or timed out, and a member \
             has tried to reach the agent.",
        )
        .body::<JoinRequest>()
        .json::<JoinBody>("At least one seed has answered.")
        .error(400, &format!("There is no valid address, or there are more than {MAX_ADDRESSES}."))
        .error(409, "The agent is leaving.")
        .error(504, "No seed has answered.")
        .error(504, "A seed has answered, but the members do not reach or accept the agent.")
}

/// Responds when each address has answered, failed or timed out.
pub(crate) async fn join(
    State(admin): Shared,
    RequestBody(JoinRequest { mut addresses }): RequestBody<JoinRequest>,
) -> Result<Json<JoinBody>, ApiError> {
    if addresses.is_empty() {
        return Err(ApiError::bad_request("addresses: expected at least one"));
    }
    if addresses.len() > MAX_ADDRESSES {
        let message =
            format!("addresses: {} exceed the maximum of {MAX_ADDRESSES}", addresses.len());
        return Err(ApiError::bad_request(message));
    }
    // One valid address is enough. The response lists the invalid addresses with their errors.
    let mut wrong = Vec::new();
    for address in &mut addresses {
        match seed(address) {
            Ok(with_port) => *address = with_port,
            Err(why) => wrong.push(format!("addresses: {address:?}: {why}")),
        }
    }
    if wrong.len() == addresses.len() {
        return Err(ApiError::bad_request(wrong.join("; ")));
    }
    let joined = admin.node.join_all(addresses).await?;
    wait_until_reached(&admin).await?;
    let unanswered = joined.unanswered.into_iter().map(UnansweredBody::from).collect();
    let not_stored = admin.save().await;
    Ok(Json(JoinBody { joined: joined.answered, unanswered, not_stored }))
}

/// Fails if the members do not reach or accept the agent. The answer of a seed shows only that the
/// other direction works.
///
/// A "no" does not end the wait. It may stem from an earlier join, or the next member may say "yes".
async fn wait_until_reached(admin: &Admin) -> Result<(), ApiError> {
    let failure = |why: String, setting: Option<&str>| {
        let hint = flags::hint(setting.filter(|_| admin.has_flags()));
        let message = format!("a seed has answered, but {why}{hint}");
        ApiError::new(StatusCode::GATEWAY_TIMEOUT, message)
    };
    let deadline = Instant::now() + CONFIRMATION_TIMEOUT;
    loop {
        let info = admin.node.info().await?;
        let own = info.advertise_addr;
        // A member with another kind of address never confirms a loopback address.
        let outside = if is_loopback(own) { outside_loopback(&admin.node) } else { Vec::new() };
        if outside.iter().copied().any(is_on_this_host) {
            return Ok(());
        }
        if !outside.is_empty() {
            let why = format!(
                "other hosts cannot reach this agent at {own}: restart it with an address that \
                 they reach"
            );
            return Err(failure(why, Some("bind")));
        }
        if info.reached {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return info.unreached.map_or(Ok(()), |it| Err(failure(it.to_string(), it.setting())));
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

/// Returns the addresses of the live members, except for loopback addresses.
fn outside_loopback(node: &Node) -> Vec<SocketAddr> {
    let members = node.members();
    let addresses = members.views().live().map(|member| member.address());
    addresses.filter(|address| !is_loopback(*address)).collect()
}

/// The system selects a destination on this host as its own source. Nothing is sent.
fn is_on_this_host(address: SocketAddr) -> bool {
    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect(address)?;
        socket.local_addr()
    });
    source.is_ok_and(|source| source.ip() == address.ip())
}

impl From<JoinError> for ApiError {
    fn from(error: JoinError) -> Self {
        let message = error.to_string();
        match error {
            JoinError::NoAddress => Self::bad_request(message),
            JoinError::Leaving => Self::conflict("the agent is leaving its cluster"),
            JoinError::Stopped(stopped) => stopped.into(),
            _ => Self::new(StatusCode::GATEWAY_TIMEOUT, message),
        }
    }
}
