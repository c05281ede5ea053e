//! Finds the agent's own words in the output of a check that it runs.
//!
//! The result is built from the texts of this file and from numbers, and never copied from the
//! output. So it holds nothing that a command or a server has sent, and no host, path or file of
//! the check. An output that is not recognised gives nothing. The input is text, because that is
//! all that a report from before a restart has.

use std::io;

use hyper::StatusCode;

/// Starts of outputs that are published as they are. A longer one stands before its own start.
const PHRASES: &[&str] = &[
    "the agent cannot run this check",
    "no result since the edit",
    "the status from before the restart is lost",
    "the host has no address",
    "connection refused",
    "connection closed before message completed",
    "connection error",
    "invalid HTTP",
    "TLS: invalid peer certificate: certificate expired",
    "TLS: invalid peer certificate: certificate not valid for name",
    "TLS: invalid peer certificate: Expired",
    "TLS: invalid peer certificate: UnknownIssuer",
    "TLS: invalid peer certificate",
    "TLS: received fatal alert",
    "NOT_SERVING",
    "SERVICE_UNKNOWN",
    "UNKNOWN",
    "the server does not know this service",
    "the server does not offer grpc.health.v1.Health",
    "the response is not one of gRPC",
    "the response has no state of health",
];

/// Starts of outputs, each with the words that replace the whole output.
const SUMMARIES: &[(&str, &str)] = &[
    ("cannot resolve ", "cannot resolve the host"),
    ("more than ", "too many redirects"),
    ("TLS: ", "an error of TLS"),
    ("HTTP/2: ", "an error of HTTP/2"),
    ("tls_ca_file ", "cannot use tls_ca_file"),
    ("tls_cert_file ", "cannot use tls_cert_file"),
    ("tls_key_file ", "cannot use tls_key_file"),
];

/// Starts of outputs that a code follows: those of commands on Unix and Windows, and of gRPC.
const CODES: [&str; 4] = ["exit status: ", "signal: ", "exit code: ", "status "];

/// Returns how a run has failed, such as its exit code or its HTTP status.
pub(crate) fn own_words(output: &str) -> Option<String> {
    let word_after = |start: &str| output.strip_prefix(start)?.split(' ').next();
    if let Some(code) = word_after("HTTP ") {
        return Some(format!("HTTP {}", code.parse::<StatusCode>().ok()?));
    }
    if let Some((start, code)) = CODES.iter().find_map(|start| Some((start, word_after(start)?))) {
        return Some(format!("{start}{}", code.parse::<u8>().ok()?));
    }
    if let Some(limit) = word_after("no result within ") {
        let (number, unit) = limit.strip_suffix("ms").map_or((limit, "s"), |it| (it, "ms"));
        let number: f64 = number.trim_end_matches('s').parse().ok()?;
        return Some(format!("no result within {number}{unit}"));
    }
    let phrases = PHRASES.iter().map(|phrase| (*phrase, *phrase));
    match phrases.chain(SUMMARIES.iter().copied()).find(|(start, _)| output.starts_with(start)) {
        Some((_, words)) => Some(words.to_owned()),
        None => system_error(output),
    }
}

/// Recognises an error such as `Connection refused (os error 111)`.
fn system_error(output: &str) -> Option<String> {
    let (_, code) = output.strip_suffix(')')?.rsplit_once("(os error ")?;
    Some(io::Error::from_raw_os_error(code.parse::<u16>().ok()?.into()).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_text_is_never_copied() {
        let refused = io::Error::from_raw_os_error(111).to_string();
        for (output, expected) in [
            ("exit status: 2 + PASSWORD=secret", Some("exit status: 2")),
            ("signal: 9 (SIGKILL) secret", Some("signal: 9")),
            ("HTTP 503 secret: secret", Some("HTTP 503 Service Unavailable")),
            ("status 13 secret", Some("status 13")),
            ("no result within 1.5s", Some("no result within 1.5s")),
            ("no result within 250ms", Some("no result within 250ms")),
            ("cannot resolve secret.example: no result within 5s", Some("cannot resolve the host")),
            ("TLS: invalid peer certificate: secret", Some("TLS: invalid peer certificate")),
            ("tls_key_file /secret: damaged", Some("cannot use tls_key_file")),
            ("the agent cannot run this check: secret", Some("the agent cannot run this check")),
            ("secret (os error 111)", Some(&refused)),
            ("status 4111111111111111", None),
            ("HTTP secret", None),
            ("secret", None),
        ] {
            assert_eq!(own_words(output).as_deref(), expected, "{output}");
        }
    }
}
