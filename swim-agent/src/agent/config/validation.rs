//! Validates settings that flags and the configuration file share.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use swim_admin::address::HttpAddr;
use swim_cluster::Options;
use swim_cluster::internal::duration;
use swim_cluster::swim_core::{GossipProtocol, MemberId};
use swim_cluster::swim_wire::ProtobufCodec;

/// Upper limit of `max_members`. Each member takes about 600 bytes.
const MAX_MEMBERS: usize = 1 << 24;
/// Upper limit of `failed_retention`: 30 days.
const MAX_FAILED_RETENTION: Duration = Duration::from_secs(720 * 3_600);
/// Upper limit of `tolerate_pause`.
const MAX_PAUSE: Duration = Duration::from_secs(24 * 3_600);
/// An address for protocols that are only built to validate their settings.
const ANY_ADDRESS: ([u8; 4], u16) = ([127, 0, 0, 1], 1);

/// Validates the name of a node.
pub(crate) fn name(name: &str) -> Result<String, String> {
    let builder = GossipProtocol::builder(MemberId::from(name), ANY_ADDRESS.into());
    builder.build().map_err(|error| error.to_string())?;
    Ok(name.to_owned())
}

/// Validates the name of a cluster.
pub(crate) fn cluster(name: &str) -> Result<String, String> {
    ProtobufCodec::new(name).map_err(|error| error.to_string())?;
    Ok(name.to_owned())
}

/// Validates the metadata of a node.
pub(crate) fn metadata(
    metadata: impl IntoIterator<Item = (String, String)>,
    limit: usize,
) -> Result<(), String> {
    let options = Options {
        datagram_budget: 65_000,
        // A higher limit is invalid, and `Options::validate` reports it.
        metadata_limit: limit.min(64_488),
        ..Options::default()
    };
    let builder = GossipProtocol::builder(MemberId::from("n"), ANY_ADDRESS.into());
    let builder = builder.metadata(metadata.into_iter().collect()).options(options);
    builder.build().map(drop).map_err(|error| error.to_string())
}

/// Validates an advertised address. Hosts and interfaces are looked up when the agent starts.
pub(crate) fn advertise(given: &str) -> Result<String, String> {
    let ip = match given.parse::<SocketAddr>() {
        Ok(address) => Some(address.ip()),
        Err(_) => given.parse::<IpAddr>().ok(),
    };
    if let Some(ip) = ip {
        return match swim_cluster::no_host(ip) {
            Some(why) => Err(why.to_owned()),
            None => Ok(given.to_owned()),
        };
    }
    let (host, port) = given.rsplit_once(':').unwrap_or((given, "0"));
    if host.is_empty() || host.contains(char::is_control) || port.parse::<u16>().is_err() {
        return Err("expected IP, INTERFACE or HOST, each with or without :PORT".to_owned());
    }
    Ok(given.to_owned())
}

/// Validates the size limit of the member table.
pub(crate) fn max_members(count: usize) -> Result<usize, String> {
    match count {
        0 => Err("expected at least 1, the agent itself".to_owned()),
        1..=MAX_MEMBERS => Ok(count),
        _ => Err("expected at most 16,777,216, which take 10 GB of memory".to_owned()),
    }
}

/// Parses and validates the size limit of the member table.
pub(crate) fn parse_max_members(given: &str) -> Result<usize, String> {
    let count = given.parse().map_err(|_| "expected a whole number".to_owned())?;
    max_members(count)
}

/// Parses how long a member may be silent without being reported dead.
pub(crate) fn tolerate_pause(given: &str) -> Result<Duration, String> {
    match duration::parse(given) {
        _ if given == "0" => Ok(Duration::ZERO),
        Ok(time) if time <= MAX_PAUSE => Ok(time),
        _ => Err("expected a time from 0s to 24h, such as 5s".to_owned()),
    }
}

/// Parses how long dead members are listed. Zero turns the list off.
pub(crate) fn failed_retention(given: &str) -> Result<Duration, String> {
    match duration::parse(given) {
        Ok(time) if time <= MAX_FAILED_RETENTION => Ok(time),
        _ => Err("expected a time from 0s to 720h, such as 24h".to_owned()),
    }
}

/// Rejects an admin endpoint that other machines can reach without a token.
pub(crate) fn http_addr(address: &HttpAddr, has_token: bool) -> Result<(), String> {
    match address {
        HttpAddr::Tcp(address) if !address.ip().is_loopback() && !has_token => Err(format!(
            "{address} is open to other machines: set a token (http_token_file, \
             --http-token-file), or use a loopback address or unix:/PATH"
        )),
        _ => Ok(()),
    }
}
