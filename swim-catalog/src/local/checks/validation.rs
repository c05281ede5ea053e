//! The rules for the settings of a check.

use std::path::Path;
use std::time::Duration;

use super::grpc::Call;
use super::request::{Request, server_name};
use super::{
    Check, INITIAL_STATUSES, MAX_NAME, MAX_NOTES, MAX_TARGET, MAX_THRESHOLD, MAX_WARNING_STATUSES,
    probe,
};

const MIN_TIME: Duration = Duration::from_millis(10);
const MAX_TIME: Duration = Duration::from_secs(86_400);
const MAX_REMOVE_AFTER: Duration = Duration::from_secs(30 * 86_400);

impl Check {
    pub(crate) fn validate(&self) -> Result<(), String> {
        let mut targets = [&self.http, &self.tcp, &self.grpc, &self.command].into_iter().flatten();
        let mut times = [self.ttl, self.interval, self.timeout].into_iter().flatten();
        let mut thresholds =
            [self.failures, self.successes, self.failures_before_warning].into_iter().flatten();
        let mut names = [&self.id, &self.name].into_iter().flatten();
        if self.kinds().count() != 1 {
            Err("a check has exactly one of http, tcp, grpc, ttl and command".to_owned())
        } else if targets
            .any(|it| !(1..=MAX_TARGET).contains(&it.trim().len()) || it.contains('\0'))
        {
            Err(format!("the target of a check has 1 to {MAX_TARGET} bytes"))
        } else if times.any(|time| !(MIN_TIME..=MAX_TIME).contains(&time)) {
            Err("the times of a check are 10ms to 24h".to_owned())
        } else if thresholds.any(|count| !(1..=MAX_THRESHOLD).contains(&count)) {
            Err(format!("the thresholds of a check are 1 to {MAX_THRESHOLD}"))
        } else if self.tcp.as_ref().is_some_and(|address| probe::split_address(address).is_none()) {
            Err("a TCP check needs HOST:PORT".to_owned())
        } else if names
            .any(|it| !(1..=MAX_NAME).contains(&it.len()) || it.contains(char::is_control))
        {
            Err(format!(
                "the ID and the name of a check are 1 to {MAX_NAME} bytes of printable text"
            ))
        } else if self.notes.as_ref().is_some_and(|notes| notes.len() > MAX_NOTES) {
            Err(format!("the notes of a check have at most {MAX_NOTES} bytes"))
        } else if self.initial_status.is_some_and(|status| !status.is_result()) {
            Err(INITIAL_STATUSES.to_owned())
        } else if self.remove_after.is_some_and(|it| !(MIN_TIME..=MAX_REMOVE_AFTER).contains(&it)) {
            Err("the time after which a critical service is removed is 10ms to 720h".to_owned())
        } else {
            self.validate_keys_of_kind()?;
            self.validate_warnings()?;
            self.validate_request()
        }
    }

    /// Refuses the settings that would have no effect on this kind of check.
    fn validate_keys_of_kind(&self) -> Result<(), String> {
        let has_request = self.method.is_some() || !self.headers.is_empty() || self.body.is_some();
        let has_response = self.follow_redirects || !self.warning_statuses.is_empty();
        let has_tls = self.tls_ca_file.is_some() || self.tls_server_name.is_some();
        let why = if self.http.is_none() && (has_request || has_response) {
            "only an HTTP check has method, headers, body, follow_redirects and warning_statuses"
        } else if self.grpc.is_none() && self.grpc_use_tls {
            "only a gRPC check has grpc_use_tls"
        } else if self.tcp.is_none() && self.tcp_use_tls {
            "only a TCP check has tcp_use_tls"
        } else if self.fail_on_redirect && (self.http.is_none() || self.follow_redirects) {
            "only an HTTP check without follow_redirects has fail_on_redirect"
        } else if !self.can_use_tls() && has_tls {
            "only an HTTP check, or one that uses TLS, has tls_ca_file and tls_server_name"
        } else if self.tls_cert_file.is_some() != self.tls_key_file.is_some() {
            "a client certificate needs both tls_cert_file and tls_key_file"
        } else if !self.can_use_tls() && self.tls_cert_file.is_some() {
            "only an HTTP check, or one that uses TLS, has tls_cert_file and tls_key_file"
        } else if self.command.is_none() && !self.warning_exit_codes.is_empty() {
            "only a check with a command has warning_exit_codes"
        } else {
            return Ok(());
        };
        Err(why.to_owned())
    }

    fn validate_warnings(&self) -> Result<(), String> {
        let (statuses, codes) = (&self.warning_statuses, &self.warning_exit_codes);
        let max = MAX_WARNING_STATUSES;
        if statuses.len() > max || statuses.iter().any(|it| !(200..600).contains(it)) {
            Err(format!("warning_statuses are at most {max} numbers from 200 to 599"))
        } else if codes.len() > max || codes.contains(&0) {
            Err(format!("warning_exit_codes are at most {max} numbers from 1 to 255"))
        } else {
            Ok(())
        }
    }

    fn validate_request(&self) -> Result<(), String> {
        let has_tls = match (&self.http, &self.grpc) {
            (Some(url), _) => Request::of(self, url)?.target.is_https,
            (_, Some(target)) => Call::of(self, target)?.target.is_https,
            _ if self.tcp_use_tls => server_name(self).map(|_| true)?,
            _ => return Ok(()),
        };
        let files = [
            ("tls_ca_file", &self.tls_ca_file),
            ("tls_cert_file", &self.tls_cert_file),
            ("tls_key_file", &self.tls_key_file),
        ];
        for (key, path) in files {
            let Some(path) = path else { continue };
            if !is_path(path) {
                return Err(format!(
                    "{key} is a path of 1 to {MAX_TARGET} bytes of printable text"
                ));
            } else if !has_tls && !self.follow_redirects {
                return Err(format!("{key} needs a URL with https"));
            }
        }
        if self.tls_ca_file.is_some() && self.tls_skip_verify {
            return Err("set either tls_ca_file or tls_skip_verify".to_owned());
        }
        // The output of the check would show a key that stands in the place of its path.
        let is_pem = |path: &Path| path.to_string_lossy().contains("-----BEGIN");
        if self.tls_cert_file.iter().chain(&self.tls_key_file).any(|path| is_pem(path)) {
            return Err("expected the path of a PEM file, and not its contents".to_owned());
        }
        Ok(())
    }
}

fn is_path(path: &Path) -> bool {
    let is_text = |it: &str| (1..=MAX_TARGET).contains(&it.len()) && !it.contains(char::is_control);
    path.to_str().is_some_and(is_text)
}
