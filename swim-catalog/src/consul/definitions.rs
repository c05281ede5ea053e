//! Turns Consul's definitions of services and checks into ours, with Consul's defaults.
//!
//! A field that swim cannot honour gets an error, unless it has no effect on who gets an instance.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

use super::fields::Fields;
use super::refusal::Refusal;
use crate::check::Check;
use crate::service::Service;
use crate::status::Status;
use crate::tagged_address::TaggedAddress;

/// Consul raises shorter times to these. Programs rely on that: many ask for a removal after five
/// seconds, and take longer to start.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MIN_REMOVE_AFTER: Duration = Duration::from_secs(60);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const TOO_MANY_REQUESTS: u16 = 429;

/// Reads the body of `agent/service/register`. Each check gets an ID, which it keeps when other
/// checks are added or removed.
pub(super) fn service(mut fields: Fields) -> Result<Service, Refusal> {
    let name = required(&mut fields, "Name")?;
    let mut service = match fields.number("Port", "a number from 0 to 65535")? {
        Some(port) => Service::new(name, port),
        None => Service::without_port(name),
    };
    service.id = fields.text("ID")?;
    if let Some(address) = fields.text("Address")? {
        service.set_address(&address);
    }
    let tags: Option<Vec<Option<String>>> = fields.take("Tags", "a list of texts")?;
    service.tags = tags.into_iter().flatten().flatten().filter(|tag| !tag.is_empty()).collect();
    let metadata: Option<BTreeMap<String, Option<String>>> =
        fields.take("Meta", "an object with texts")?;
    service.metadata =
        metadata.into_iter().flatten().map(|(key, it)| (key, it.unwrap_or_default())).collect();
    service.echo.tag_override = fields.flag("EnableTagOverride")?;
    if let Some(mut weights) = fields.object("Weights")? {
        service.weight = weights.number("Passing", "a weight from 1 to 65535")?.unwrap_or(1);
        let warning = weights.number("Warning", "a weight from 0 to 65535")?.unwrap_or(0);
        service.echo.warning_weight = (warning != service.weight).then_some(warning);
        weights.finish("Weights")?;
    }
    service.checks = checks(&mut fields, service.id())?;
    service.tagged_addresses = tagged_addresses(&mut fields)?;
    take_scope(&mut fields)?;
    if fields.text("Kind")?.is_some_and(|kind| kind != "typical") {
        return Err(Refusal::invalid(
            "swim does not support this \"Kind\": it has no service mesh",
        ));
    }
    if let Some(mut connect) = fields.object("Connect")? {
        // An empty object asks for a sidecar too.
        if connect.object("SidecarService")?.is_some() || !connect.is_empty() {
            return Err(Refusal::invalid("swim does not support Connect: it has no service mesh"));
        }
    }
    fields.ignore(&["Locality"]);
    fields.finish("a service")?;
    Ok(service)
}

/// Reads the body of `agent/check/register`. Returns the ID of the service, and the check.
pub(super) fn added_check(mut fields: Fields) -> Result<(String, Check), Refusal> {
    let service = fields.text("ServiceID")?.ok_or_else(|| {
        Refusal::invalid("ServiceID is missing: swim has checks of services, and none of hosts")
    })?;
    take_scope(&mut fields)?;
    let mut check = check(fields)?;
    check.id = check.id.or_else(|| check.name.clone());
    if check.id.is_none() {
        return Err(Refusal::invalid("Name is missing"));
    }
    Ok((service, check))
}

/// Reads the body of `agent/check/update`.
pub(super) fn report(mut fields: Fields) -> Result<(Status, String), Refusal> {
    let status = status(&required(&mut fields, "Status")?)?;
    let output = fields.text("Output")?.unwrap_or_default();
    fields.finish("a report")?;
    Ok((status, output))
}

fn required(fields: &mut Fields, key: &str) -> Result<String, Refusal> {
    fields.text(key)?.ok_or_else(|| Refusal::invalid(format!("{key} is missing")))
}

fn status(text: &str) -> Result<Status, Refusal> {
    let all = [Status::Passing, Status::Warning, Status::Critical];
    let status = all.into_iter().find(|status| status.as_str() == text);
    status.ok_or_else(|| Refusal::invalid("Status: expected passing, warning or critical"))
}

/// Takes the fields of Consul's namespaces and access rules.
fn take_scope(fields: &mut Fields) -> Result<(), Refusal> {
    fields.ignore(&["Token"]);
    for key in ["Namespace", "Partition"] {
        if fields.text(key)?.is_some_and(|it| it != "default") {
            return Err(Refusal::invalid(format!("{key}: swim supports only \"default\"")));
        }
    }
    Ok(())
}

fn tagged_addresses(fields: &mut Fields) -> Result<BTreeMap<String, TaggedAddress>, Refusal> {
    let given: Option<BTreeMap<String, Option<Map<String, Value>>>> =
        fields.take("TaggedAddresses", "an object with addresses")?;
    let mut all = BTreeMap::new();
    for (name, fields) in given.into_iter().flatten() {
        let mut fields = Fields::new(fields.unwrap_or_default());
        let address = fields.text("Address")?.unwrap_or_default();
        let port = fields.number("Port", "a number from 0 to 65535")?.unwrap_or(0);
        fields.finish("TaggedAddresses")?;
        all.insert(name, TaggedAddress { address, port });
    }
    Ok(all)
}

fn checks(fields: &mut Fields, service: &str) -> Result<Vec<Check>, Refusal> {
    let list: Option<Vec<Option<Map<String, Value>>>> =
        fields.take("Checks", "a list of checks")?;
    let list = list.into_iter().flatten().flatten().map(Fields::new);
    let given = fields.object("Check")?.into_iter().chain(list).filter(|it| !it.is_empty());
    let without_id = |mut fields: Fields| {
        // Consul.NET sends an ID, but within a service only `CheckID` counts.
        fields.ignore(&["ID", "ServiceID"]);
        take_scope(&mut fields)?;
        check(fields)
    };
    let mut checks = given.map(without_id).collect::<Result<Vec<_>, _>>()?;
    let has_several = checks.len() > 1;
    for (check, number) in checks.iter_mut().zip(1..) {
        let suffix = if has_several { format!(":{number}") } else { String::new() };
        check.id.get_or_insert_with(|| format!("service:{service}{suffix}"));
    }
    Ok(checks)
}

fn check(mut fields: Fields) -> Result<Check, Refusal> {
    let commands = ["Args", "ScriptArgs", "Script", "DockerContainerID"];
    if let Some(key) = commands.iter().find(|key| fields.has(key)) {
        let why =
            format!("{key}: a check with a command is allowed only in the configuration file");
        return Err(Refusal::invalid(why));
    }
    let remove_after = fields.duration("DeregisterCriticalServiceAfter")?;
    let mut check = Check {
        id: fields.text("ID")?.or(fields.text("CheckID")?),
        name: fields.text("Name")?,
        notes: fields.text("Notes")?,
        initial_status: fields.text("Status")?.as_deref().map(status).transpose()?,
        remove_after: remove_after.map(|time| time.max(MIN_REMOVE_AFTER)),
        ttl: fields.duration("TTL")?,
        http: fields.text("HTTP")?,
        tcp: fields.text("TCP")?.map(|address| with_host(&address)),
        grpc: fields.text("GRPC")?.map(|target| with_host(&target)),
        ..Check::default()
    };
    // Of several targets, Consul checks only the first in this order.
    if check.http.is_some() {
        (check.tcp, check.grpc) = (None, None);
    } else if check.tcp.is_some() {
        check.grpc = None;
    }
    if check.http.is_some() {
        take_request(&mut fields, &mut check)?;
    }
    check.grpc_use_tls = fields.flag("GRPCUseTLS")? && check.grpc.is_some();
    check.tcp_use_tls = fields.flag("TCPUseTLS")? && check.tcp.is_some();
    if check.http.is_some() || check.grpc_use_tls || check.tcp_use_tls {
        check.tls_skip_verify = fields.flag("TLSSkipVerify")?;
        check.tls_server_name = fields.text("TLSServerName")?;
    }
    if check.http.is_some() || check.tcp.is_some() || check.grpc.is_some() {
        take_schedule(&mut fields, &mut check)?;
    }
    // These are left only in a kind of check on which they have no effect.
    fields.ignore(&["Method", "Header", "Body", "DisableRedirects", "TLSSkipVerify"]);
    fields.ignore(&["TLSServerName", "Interval", "Timeout", "SuccessBeforePassing"]);
    fields.ignore(&["FailuresBeforeWarning", "FailuresBeforeCritical", "OutputMaxSize", "Shell"]);
    fields.ignore(&["H2PingUseTLS"]);
    fields.finish("a check. It has checks by HTTP, TCP, gRPC and TTL.")?;
    let kinds =
        [check.http.is_some(), check.tcp.is_some(), check.grpc.is_some(), check.ttl.is_some()];
    if kinds.into_iter().filter(|is_set| *is_set).count() != 1 {
        return Err(Refusal::invalid("a check has exactly one of HTTP, TCP, GRPC and TTL"));
    }
    Ok(check)
}

/// Go connects to its own host if an address has only a port, as in `:8080`.
fn with_host(address: &str) -> String {
    if address.starts_with(':') { format!("localhost{address}") } else { address.to_owned() }
}

/// Returns a URL without `user:password@`, and the header `Authorization` that Go sends for that.
fn split_url(url: &str) -> (String, Option<String>) {
    let Some((scheme, rest)) = url.split_once("://") else { return (url.to_owned(), None) };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let Some(at) = authority.rfind('@') else {
        return (format!("{scheme}://{}", with_host(rest)), None);
    };
    let (user, password) = rest[..at].split_once(':').unwrap_or((&rest[..at], ""));
    let pair: Vec<u8> = percent_decode_str(&format!("{user}:{password}")).collect();
    let header = format!("Basic {}", BASE64_STANDARD.encode(pair));
    (format!("{scheme}://{}", with_host(&rest[at + 1..])), Some(header))
}

fn take_request(fields: &mut Fields, check: &mut Check) -> Result<(), Refusal> {
    let headers: Option<BTreeMap<String, Option<Vec<String>>>> =
        fields.take("Header", "an object with lists of texts")?;
    let joined = |(name, values): (String, Option<Vec<String>>)| Some((name, values?.join(", ")));
    check.headers = headers.into_iter().flatten().filter_map(joined).collect();
    // As in Consul, each run has its own connection anyway.
    check.headers.retain(|name, _| !name.eq_ignore_ascii_case("connection"));
    let (url, authorization) = split_url(check.http.as_deref().unwrap_or_default());
    check.http = Some(url);
    if !check.headers.keys().any(|name| name.eq_ignore_ascii_case("authorization")) {
        check.headers.extend(authorization.map(|value| ("Authorization".to_owned(), value)));
    }
    check.method = fields.text("Method")?.map(|method| method.to_ascii_uppercase());
    check.body = fields.text("Body")?;
    check.fail_on_redirect = fields.flag("DisableRedirects")?;
    check.follow_redirects = !check.fail_on_redirect;
    check.warning_statuses = vec![TOO_MANY_REQUESTS];
    Ok(())
}

fn take_schedule(fields: &mut Fields, check: &mut Check) -> Result<(), Refusal> {
    let interval = fields.duration("Interval")?;
    let interval = interval.ok_or_else(|| Refusal::invalid("Interval is missing"))?;
    check.interval = Some(interval.max(MIN_INTERVAL));
    check.timeout = Some(fields.duration("Timeout")?.unwrap_or(DEFAULT_TIMEOUT));
    let count = "a number from 0 to 100";
    check.successes = fields.number("SuccessBeforePassing", count)?;
    check.failures = fields.number("FailuresBeforeCritical", count)?;
    let before_warning: Option<u8> = fields.number("FailuresBeforeWarning", count)?;
    check.failures_before_warning = before_warning.filter(|it| *it < check.failures.unwrap_or(1));
    Ok(())
}
