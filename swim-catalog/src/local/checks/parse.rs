//! Turns a [`Check`] into a [`Plan`], or finds all of its mistakes. No text of a mistake shows a
//! value, because that may be a secret.

use std::path::Path;
use std::time::Duration;

use tokio_rustls::rustls::pki_types::ServerName;

use super::client_certificate::CertificateFiles;
use super::command::Command;
use super::grpc::Call;
use super::plan::{CheckLabels, Plan, Target, Timing};
use super::request::{ASCII_HOST, HttpOptions, Request, parse_headers, parse_method};
use super::tcp::Tcp;
use super::tls::Tls;
use crate::check::{
    Check, INITIAL_STATUSES, MAX_BODY, MAX_NAME, MAX_NOTES, MAX_TARGET, MAX_THRESHOLD,
    MAX_WARNING_STATUSES,
};

const MIN_TIME: Duration = Duration::from_millis(10);
const MAX_TIME: Duration = Duration::from_secs(86_400);
const MAX_REMOVE_AFTER: Duration = Duration::from_secs(30 * 86_400);

const ONE_KIND: &str = "a check has exactly one of http, tcp, grpc, ttl and command";
const ONLY_HTTP: &str =
    "only an HTTP check has method, headers, body, follow_redirects and warning_statuses";
const ONLY_UNFOLLOWED: &str = "only an HTTP check without follow_redirects has fail_on_redirect";
const ONLY_COMMAND: &str = "only a check with a command has warning_exit_codes";
const ONLY_TLS: &str =
    "only an HTTP check, or one that uses TLS, has tls_ca_file and tls_server_name";
const ONLY_TLS_CLIENT: &str =
    "only an HTTP check, or one that uses TLS, has tls_cert_file and tls_key_file";
const BOTH_FILES: &str = "a client certificate needs both tls_cert_file and tls_key_file";

/// One reason why a check is invalid.
#[derive(Debug)]
#[non_exhaustive]
pub struct Mistake {
    /// The key to correct. `None` if the check has no kind, or several.
    pub key: Option<&'static str>,
    /// Whether the key is wrong only because of the other keys.
    pub is_conflict: bool,
    /// The rule that is broken.
    pub why: String,
}

impl Check {
    /// The keys of which a check has exactly one, for the messages of the program.
    #[doc(hidden)]
    pub const KINDS: [&str; 5] = ["http", "tcp", "grpc", "ttl", "command"];

    /// Returns all mistakes, for the messages of the program.
    #[doc(hidden)]
    pub fn mistakes(&self) -> Vec<Mistake> {
        parse(self).err().unwrap_or_default()
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        self.mistakes().into_iter().next().map_or(Ok(()), |first| Err(first.why))
    }

    /// Returns the plan of a valid check.
    pub(crate) fn plan(&self) -> Plan {
        parse(self).expect("each source of services validates them")
    }
}

fn parse(check: &Check) -> Result<Plan, Vec<Mistake>> {
    // Without `..`, so that a new key does not compile until it has a place in the plan.
    let Check {
        http,
        tcp,
        grpc,
        ttl,
        command,
        method,
        headers,
        body,
        follow_redirects,
        fail_on_redirect,
        warning_statuses,
        tcp_use_tls,
        grpc_use_tls,
        warning_exit_codes,
        tls_skip_verify,
        tls_ca_file,
        tls_server_name,
        tls_cert_file,
        tls_key_file,
        interval,
        timeout,
        successes,
        failures,
        failures_before_warning,
        initial_status,
        remove_after,
        id,
        name,
        notes,
    } = check.clone();
    let mut mistakes = Mistakes::default();

    let (is_http, has_tls) = (http.is_some(), http.is_some() || tcp_use_tls || grpc_use_tls);
    for (key, is_set, is_allowed, why) in [
        ("method", method.is_some(), is_http, ONLY_HTTP),
        ("headers", !headers.is_empty(), is_http, ONLY_HTTP),
        ("body", body.is_some(), is_http, ONLY_HTTP),
        ("follow_redirects", follow_redirects, is_http, ONLY_HTTP),
        ("warning_statuses", !warning_statuses.is_empty(), is_http, ONLY_HTTP),
        ("grpc_use_tls", grpc_use_tls, grpc.is_some(), "only a gRPC check has grpc_use_tls"),
        ("tcp_use_tls", tcp_use_tls, tcp.is_some(), "only a TCP check has tcp_use_tls"),
        ("fail_on_redirect", fail_on_redirect, is_http && !follow_redirects, ONLY_UNFOLLOWED),
        ("tls_ca_file", tls_ca_file.is_some(), has_tls, ONLY_TLS),
        ("tls_server_name", tls_server_name.is_some(), has_tls, ONLY_TLS),
        ("tls_cert_file", tls_cert_file.is_some(), tls_key_file.is_some(), BOTH_FILES),
        ("tls_key_file", tls_key_file.is_some(), tls_cert_file.is_some(), BOTH_FILES),
        ("tls_cert_file", tls_cert_file.is_some(), has_tls, ONLY_TLS_CLIENT),
        ("warning_exit_codes", !warning_exit_codes.is_empty(), command.is_some(), ONLY_COMMAND),
    ] {
        if is_set && !is_allowed {
            mistakes.add_conflict(key, why);
        }
    }

    let timing = Timing {
        interval,
        timeout,
        successes,
        failures,
        failures_before_warning,
        initial_status,
        remove_after,
    };
    let labels = CheckLabels { id, name, notes };
    mistakes.find_in_timing(&timing);
    mistakes.find_in_labels(&labels);
    mistakes.find_in_warnings(&warning_statuses, &warning_exit_codes);
    mistakes.find_in_path("tls_ca_file", tls_ca_file.as_deref());
    mistakes.find_in_path("tls_cert_file", tls_cert_file.as_deref());
    mistakes.find_in_path("tls_key_file", tls_key_file.as_deref());
    let tls = Tls {
        skip_verify: tls_skip_verify,
        ca_file: tls_ca_file,
        server_name: tls_server_name,
        certificate: CertificateFiles::new(tls_cert_file, tls_key_file),
    };
    let options = HttpOptions {
        method: method.and_then(|it| mistakes.ok("method", parse_method(&it))).unwrap_or_default(),
        headers: mistakes.ok("headers", parse_headers(&headers)).unwrap_or_default(),
        body: body.and_then(|it| mistakes.ok("body", valid_body(it))),
        follow_redirects,
        fail_on_redirect,
        warning_statuses,
    };

    let tls_if = |is_used: bool| is_used.then(|| tls.clone());
    let target = mistakes.only_target([
        http.map(|it| Ok(Target::Http(Request::parse(text(it)?, options, tls.clone())?.into()))),
        tcp.map(|it| Ok(Target::Tcp(Tcp::parse(text(it)?, tls_if(tcp_use_tls))?.into()))),
        grpc.map(|it| Ok(Target::Grpc(Call::parse(text(it)?, tls_if(grpc_use_tls))?.into()))),
        ttl.map(|it| Ok(Target::Ttl(time(it)?))),
        command.map(|it| Ok(Target::Command(Command { text: text(it)?, warning_exit_codes }))),
    ]);
    mistakes.find_in_tls(&tls, target.as_ref());
    match target {
        Some(target) if mistakes.0.is_empty() => {
            Ok(Plan { target, timing, labels, stored_key: stored_key(check) })
        }
        _ => Err(mistakes.0),
    }
}

/// Hashes the JSON without some keys, with FNV-1a. Other releases must get the same number, so this
/// list stays as it is.
fn stored_key(check: &Check) -> u64 {
    let tested = Check {
        id: None,
        name: None,
        notes: None,
        interval: None,
        timeout: None,
        successes: None,
        failures: None,
        initial_status: None,
        remove_after: None,
        ..check.clone()
    };
    let bytes = serde_json::to_vec(&tested).unwrap_or_default().into_iter();
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, it| {
        (hash ^ u64::from(it)).wrapping_mul(0x100_0000_01b3)
    })
}

fn text(target: String) -> Result<String, String> {
    if !(1..=MAX_TARGET).contains(&target.trim().len()) || target.contains('\0') {
        return Err(format!("the target of a check has 1 to {MAX_TARGET} bytes"));
    }
    Ok(target)
}

fn time(time: Duration) -> Result<Duration, String> {
    if !(MIN_TIME..=MAX_TIME).contains(&time) {
        return Err("the times of a check are 10ms to 24h".to_owned());
    }
    Ok(time)
}

fn valid_body(body: String) -> Result<String, String> {
    if body.len() > MAX_BODY {
        return Err(format!("the body of a check has at most {MAX_BODY} bytes"));
    }
    Ok(body)
}

fn is_printable(text: &str, max: usize) -> bool {
    (1..=max).contains(&text.len()) && !text.contains(char::is_control)
}

#[derive(Default)]
struct Mistakes(Vec<Mistake>);

impl Mistakes {
    fn add(&mut self, key: &'static str, why: &str) {
        self.0.push(Mistake { key: Some(key), is_conflict: false, why: why.to_owned() });
    }

    fn add_conflict(&mut self, key: &'static str, why: &str) {
        self.0.push(Mistake { key: Some(key), is_conflict: true, why: why.to_owned() });
    }

    /// Returns the value of a key, or adds its mistake.
    fn ok<T>(&mut self, key: &'static str, parsed: Result<T, String>) -> Option<T> {
        parsed.map_err(|why| self.add(key, &why)).ok()
    }

    /// Returns the target that is set. The targets have the order of [`Check::KINDS`].
    fn only_target(
        &mut self,
        targets: [Option<Result<Target, String>>; Check::KINDS.len()],
    ) -> Option<Target> {
        if targets.iter().flatten().count() != 1 {
            // The kind decides which other keys are allowed.
            self.0.retain(|it| !it.is_conflict);
            self.0.insert(0, Mistake { key: None, is_conflict: true, why: ONE_KIND.to_owned() });
        }
        let targets = Check::KINDS.into_iter().zip(targets);
        Vec::from_iter(targets.filter_map(|(key, target)| self.ok(key, target?))).pop()
    }

    fn find_in_timing(&mut self, timing: &Timing) {
        self.ok("interval", timing.interval.map(time).transpose());
        self.ok("timeout", timing.timeout.map(time).transpose());
        for (key, count) in [
            ("failures", timing.failures),
            ("successes", timing.successes),
            ("failures_before_warning", timing.failures_before_warning),
        ] {
            if count.is_some_and(|it| !(1..=MAX_THRESHOLD).contains(&it)) {
                self.add(key, &format!("the thresholds of a check are 1 to {MAX_THRESHOLD}"));
            }
        }
        if timing.initial_status.is_some_and(|status| !status.is_result()) {
            self.add("initial_status", INITIAL_STATUSES);
        }
        if timing.remove_after.is_some_and(|it| !(MIN_TIME..=MAX_REMOVE_AFTER).contains(&it)) {
            let why = "the time after which a critical service is removed is 10ms to 720h";
            self.add("remove_after", why);
        }
    }

    fn find_in_labels(&mut self, labels: &CheckLabels) {
        for (key, name) in [("id", &labels.id), ("name", &labels.name)] {
            if name.as_ref().is_some_and(|it| !is_printable(it, MAX_NAME)) {
                let rule = format!("1 to {MAX_NAME} bytes of printable text");
                self.add(key, &format!("the ID and the name of a check are {rule}"));
            }
        }
        if labels.notes.as_ref().is_some_and(|notes| notes.len() > MAX_NOTES) {
            self.add("notes", &format!("the notes of a check have at most {MAX_NOTES} bytes"));
        }
    }

    fn find_in_warnings(&mut self, statuses: &[u16], codes: &[u8]) {
        let max = MAX_WARNING_STATUSES;
        if statuses.len() > max || statuses.iter().any(|it| !(200..600).contains(it)) {
            let key = "warning_statuses";
            self.add(key, &format!("{key} are at most {max} numbers from 200 to 599"));
        }
        if codes.len() > max || codes.contains(&0) {
            let key = "warning_exit_codes";
            self.add(key, &format!("{key} are at most {max} numbers from 1 to 255"));
        }
    }

    fn find_in_path(&mut self, key: &'static str, path: Option<&Path>) {
        let Some(path) = path.map(|it| it.to_str().unwrap_or_default()) else { return };
        if !is_printable(path, MAX_TARGET) {
            self.add(key, &format!("{key} is a path of 1 to {MAX_TARGET} bytes of printable text"));
        } else if key != "tls_ca_file" && path.contains("-----BEGIN") {
            // The output of the check would show a key that stands in the place of its path.
            self.add(key, "expected the path of a PEM file, and not its contents");
        }
    }

    fn find_in_tls(&mut self, tls: &Tls, target: Option<&Target>) {
        let server_name = tls.server_name.as_deref();
        if server_name.is_some_and(|name| !name.is_ascii()) {
            self.add("tls_server_name", ASCII_HOST);
        } else if server_name.is_some_and(|name| ServerName::try_from(name).is_err()) {
            self.add("tls_server_name", "tls_server_name is a host name or an IP address");
        }
        let is_plain = matches!(target, Some(Target::Http(request)) if !request.can_use_tls());
        if is_plain && tls.ca_file.is_some() {
            self.add_conflict("tls_ca_file", "tls_ca_file needs a URL with https");
        }
        if is_plain && tls.certificate.is_some() {
            self.add_conflict("tls_cert_file", "tls_cert_file needs a URL with https");
        }
        if tls.ca_file.is_some() && tls.skip_verify {
            self.add_conflict("tls_ca_file", "set either tls_ca_file or tls_skip_verify");
        }
    }
}
