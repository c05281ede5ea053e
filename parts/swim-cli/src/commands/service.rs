//! `swim service`: changes the services of this agent.

use std::collections::BTreeMap;
use std::path::{self, PathBuf};
use std::time::Duration;

use clap::{ArgGroup, Subcommand};
use swim_admin::routes::info::InfoBody;
use swim_admin::routes::services::{IdBody, MaintenanceRequest, ReportRequest};
use swim_catalog::{Check, Service, Status, TaggedAddress};
use swim_cluster::internal::file;
use swim_cluster::utf8_text;
use swim_util::{duration, home};

use crate::client::Client;
use crate::commands::maintenance::{Switch, warn_if_not_stored};
use crate::commands::{meta, services};
use crate::output;
use crate::output::failure::Failure;

/// Add, remove and list services. Changes apply to this agent.
#[derive(clap::Args)]
#[command(after_help = "Example: swim service add web --port 8080 --check-tcp 127.0.0.1:8080")]
pub struct Args {
    #[command(subcommand)]
    command: ServiceCommand,
    #[command(flatten)]
    client: Client,
}

#[derive(Subcommand)]
enum ServiceCommand {
    /// Add a service, or replace the one with its ID. A data directory keeps it across restarts.
    Add(Box<Definition>),
    /// Remove a service.
    #[command(aliases = ["remove", "delete", "del"])]
    Rm(Id),
    /// List the instances on all members, as `swim services` does.
    #[command(alias = "ls")]
    List(services::Selection),
    /// Take a service out of all answers, or put it back. `swim maintenance` does that for the
    /// whole host.
    Maintenance {
        #[command(flatten)]
        service: Id,
        /// `on` takes the service out of all answers, and `off` puts it back.
        #[arg(value_enum)]
        switch: Switch,
        /// A text that all members show.
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// Renew the TTL check of a service.
    Pass(Report),
    /// Renew the TTL check of a service with a warning. Clients still get the instance.
    Warn(Report),
    /// Let the TTL check of a service fail.
    Fail(Report),
}

#[derive(clap::Args)]
struct Id {
    /// The ID of the service, which by default is its name.
    id: String,
}

#[derive(clap::Args)]
struct Report {
    #[command(flatten)]
    service: Id,
    /// A text for operators. If the check fails or warns, all members show the start of this text.
    #[arg(long, value_name = "TEXT")]
    output: Option<String>,
}

#[derive(clap::Args)]
#[command(group = ArgGroup::new("check").multiple(true))]
#[command(group = ArgGroup::new("tls").multiple(true))]
#[command(mut_args = with_heading)]
struct Definition {
    /// Letters, digits and `-_.:/@`. For DNS, avoid `.`, `:`, `/` and `@`.
    name: String,
    /// Port of the service. Without one, it has no SRV record.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Distinguishes several instances on this agent [default: the name].
    #[arg(long)]
    id: Option<String>,
    /// IP address or host name of the service [default: the advertised one of the agent].
    #[arg(long, value_name = "HOST")]
    address: Option<String>,
    /// Tag, as in TAG.NAME.service.swim; may be given several times.
    #[arg(long)]
    tag: Vec<String>,
    /// Metadata of the service; may be given several times.
    #[arg(long, value_name = "K=V", value_parser = meta::pair)]
    meta: Vec<(String, String)>,
    /// Further address for clients, such as wan=192.0.2.1:80; may be given several times.
    #[arg(long, value_name = "NAME=ADDRESS", value_parser = tagged_address)]
    tagged_address: Vec<(String, TaggedAddress)>,
    /// Share of the traffic, for load balancers.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    weight: u16,
    /// Clients get only the lowest priority that has a healthy instance, so 2 makes a backup
    /// [default: 1].
    #[arg(long, value_name = "N")]
    priority: Option<u16>,
    /// Check that a request to this URL has a status from 200 to 399.
    #[arg(long, value_name = "URL", groups = ["check", "tls"])]
    check_http: Option<String>,
    /// Check that this address accepts a connection.
    #[arg(long, value_name = "HOST:PORT", group = "check")]
    check_tcp: Option<String>,
    /// Also require a TLS handshake in the TCP check.
    #[arg(long, group = "tls", requires = "check_tcp")]
    check_tcp_use_tls: bool,
    /// Check that this server or service answers SERVING by gRPC's health protocol.
    #[arg(long, value_name = "HOST:PORT[/SERVICE]", group = "check")]
    check_grpc: Option<String>,
    /// Use TLS in the gRPC check.
    #[arg(long, group = "tls", requires = "check_grpc")]
    check_grpc_use_tls: bool,
    /// Check that `swim service pass` is called at least this often.
    #[arg(long, value_name = "TIME", group = "check", value_parser = duration::parse)]
    check_ttl: Option<Duration>,
    /// Time between two checks [default: 10s].
    #[arg(long, value_name = "TIME", requires = "check", value_parser = duration::parse)]
    check_interval: Option<Duration>,
    /// Time after which a check has failed [default: 5s, or the interval if that is shorter].
    #[arg(long, value_name = "TIME", requires = "check", value_parser = duration::parse)]
    check_timeout: Option<Duration>,
    /// Failures in a row after which a healthy check fails [default: 1].
    #[arg(long, value_name = "N", requires = "check")]
    check_failures: Option<u8>,
    /// Failures in a row after which a passing check warns, until it fails.
    #[arg(long, value_name = "N", requires = "check")]
    check_failures_before_warning: Option<u8>,
    /// Successes in a row after which a check passes [default: 1].
    #[arg(long, value_name = "N", requires = "check")]
    check_successes: Option<u8>,
    /// Remove the service when a check has been critical for this long.
    #[arg(long, value_name = "TIME", requires = "check", value_parser = duration::parse)]
    check_remove_after: Option<Duration>,
    /// Status until the first result [default: starting].
    #[arg(long, value_name = "STATUS", requires = "check", value_parser = initial_status)]
    check_initial_status: Option<Status>,
    /// ID by which Consul's clients report to the check; needs a single check [default:
    /// service:ID].
    #[arg(long, value_name = "ID", requires = "check")]
    check_id: Option<String>,
    /// Name under which a failed check is shown [default: its kind, such as http].
    #[arg(long, value_name = "NAME", requires = "check")]
    check_name: Option<String>,
    /// A text about the checks, for operators.
    #[arg(long, value_name = "TEXT", requires = "check")]
    check_notes: Option<String>,
    /// Name that the certificate must have in a check with TLS [default: the checked host].
    #[arg(long, value_name = "NAME", requires = "tls")]
    check_tls_server_name: Option<String>,
    /// Accept any certificate in a check with TLS.
    #[arg(long, requires = "tls")]
    check_tls_skip_verify: bool,
    /// Trust only the certificates in this PEM file. The file is on the agent's host.
    #[arg(long, value_name = "FILE", requires = "tls")]
    check_tls_ca_file: Option<PathBuf>,
    /// Method of the HTTP check [default: GET].
    #[arg(long, value_name = "METHOD", requires = "check_http")]
    check_method: Option<String>,
    /// Body of the request of the HTTP check.
    #[arg(long, value_name = "TEXT", requires = "check_http")]
    check_body: Option<String>,
    /// Header of the HTTP check; may be given several times. For secrets, write @FILE: each line of
    /// that file is a header.
    #[arg(long, value_name = "NAME: VALUE", requires = "check_http")]
    check_header: Vec<String>,
    /// Follow redirects, and check the last response. By default, a redirect passes the check.
    #[arg(long, requires = "check_http")]
    check_follow_redirects: bool,
    /// Let a status from 300 to 399 fail the HTTP check.
    #[arg(long, requires = "check_http", conflicts_with = "check_follow_redirects")]
    check_fail_on_redirect: bool,
    /// HTTP status that counts as a warning; may be given several times.
    #[arg(long, value_name = "STATUS", requires = "check_http")]
    check_warning_status: Vec<u16>,
}

/// Gives the flags of the checks their own heading in `--help`.
fn with_heading(flag: clap::Arg) -> clap::Arg {
    let is_for_checks = flag.get_id().as_str().starts_with("check_");
    if is_for_checks { flag.help_heading("Health checks") } else { flag }
}

impl Definition {
    fn service(&self) -> Result<Service, String> {
        let mut service = match self.port {
            Some(port) => Service::new(&self.name, port),
            None => Service::without_port(&self.name),
        };
        service.id.clone_from(&self.id);
        if let Some(address) = &self.address {
            service.set_address(address);
        }
        (service.tags, service.weight) = (self.tag.clone(), self.weight);
        service.metadata = self.meta.iter().cloned().collect();
        if let Some(priority) = self.priority {
            service.set_priority(priority);
        }
        service.tagged_addresses = self.tagged_address.iter().cloned().collect();
        let ttl = self.check_ttl.map(Check::ttl);
        let checks = [self.http_check()?, self.tcp_check()?, self.grpc_check()?, ttl];
        for mut check in checks.into_iter().flatten() {
            (check.interval, check.timeout) = (self.check_interval, self.check_timeout);
            (check.failures, check.successes) = (self.check_failures, self.check_successes);
            check.failures_before_warning = self.check_failures_before_warning;
            check.remove_after = self.check_remove_after;
            check.initial_status = self.check_initial_status;
            check.id.clone_from(&self.check_id);
            check.name.clone_from(&self.check_name);
            check.notes.clone_from(&self.check_notes);
            service.checks.push(check);
        }
        service.validate().map_err(|error| error.to_string())?;
        Ok(service)
    }

    fn http_check(&self) -> Result<Option<Check>, String> {
        let Some(url) = &self.check_http else { return Ok(None) };
        let mut check = Check::http(url);
        check.follow_redirects = self.check_follow_redirects;
        check.fail_on_redirect = self.check_fail_on_redirect;
        check.method.clone_from(&self.check_method);
        check.body.clone_from(&self.check_body);
        check.warning_statuses.clone_from(&self.check_warning_status);
        check.headers =
            headers(&self.check_header).map_err(|why| format!("--check-header: {why}"))?;
        self.with_tls(check).map(Some)
    }

    fn tcp_check(&self) -> Result<Option<Check>, String> {
        let Some(address) = &self.check_tcp else { return Ok(None) };
        let mut check = Check::tcp(address);
        check.tcp_use_tls = self.check_tcp_use_tls;
        if check.tcp_use_tls { self.with_tls(check).map(Some) } else { Ok(Some(check)) }
    }

    fn grpc_check(&self) -> Result<Option<Check>, String> {
        let Some(target) = &self.check_grpc else { return Ok(None) };
        let mut check = Check::grpc(target);
        check.grpc_use_tls = self.check_grpc_use_tls;
        if check.grpc_use_tls { self.with_tls(check).map(Some) } else { Ok(Some(check)) }
    }

    fn with_tls(&self, mut check: Check) -> Result<Check, String> {
        check.tls_skip_verify = self.check_tls_skip_verify;
        check.tls_server_name.clone_from(&self.check_tls_server_name);
        if let Some(file) = &self.check_tls_ca_file {
            // The agent has another working directory.
            let file =
                home::expand(file).and_then(|it| path::absolute(it).map_err(|it| it.to_string()));
            check.tls_ca_file = Some(file.map_err(|why| format!("--check-tls-ca-file: {why}"))?);
        }
        Ok(check)
    }
}

fn initial_status(text: &str) -> Result<Status, &'static str> {
    let mut results = [Status::Passing, Status::Warning, Status::Critical].into_iter();
    results.find(|status| status.as_str() == text).ok_or("expected passing, warning or critical")
}

/// Reads `NAME=HOST:PORT`. Any other address, such as a URL, is kept whole.
fn tagged_address(text: &str) -> Result<(String, TaggedAddress), &'static str> {
    let (name, address) = text.split_once('=').ok_or("expected NAME=ADDRESS")?;
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    let is_number = !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    let tagged = if is_number && (host.starts_with('[') || !host.contains(':')) {
        let port = port.parse().map_err(|_| "a port is at most 65535")?;
        TaggedAddress::new(host.trim_matches(['[', ']']), port)
    } else {
        TaggedAddress::new(address, 0)
    };
    Ok((name.to_owned(), tagged))
}

/// Reads headers as curl does. The errors show no values, which may be secrets.
fn headers(arguments: &[String]) -> Result<BTreeMap<String, String>, String> {
    let mut headers = BTreeMap::new();
    for argument in arguments {
        let lines = match argument.strip_prefix('@') {
            Some(path) => {
                let text = file::read(&home::expand(path)?, 1)
                    .map_err(|error| format!("{}: {error}", output::printable(path)))?;
                let text = utf8_text(&text).map_err(|error| error.to_string())?;
                text.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()
            }
            None => vec![argument.clone()],
        };
        for line in lines {
            let (name, value) = line.split_once(':').ok_or("expected NAME: VALUE, or @FILE")?;
            if headers.insert(name.to_owned(), value.trim().to_owned()).is_some() {
                return Err("two headers have the same name".to_owned());
            }
        }
    }
    Ok(headers)
}

pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let client = &args.client;
    let report = |Report { service, output }: &Report, status| {
        let (id, output) = (service.id.clone(), output.clone().unwrap_or_default());
        let (passing, warning) = (status != Status::Critical, status == Status::Warning);
        client.post("/v1/services/report", &ReportRequest { id, passing, warning, output })
    };
    let (answer, done) = match &args.command {
        ServiceCommand::Add(definition) => {
            let service = definition.service().map_err(Failure::Usage)?;
            (client.put("/v1/services", &service), "added")
        }
        ServiceCommand::Rm(Id { id }) => return services::remove(id, &args.client),
        ServiceCommand::List(selection) => return services::list(selection, &args.client),
        ServiceCommand::Maintenance { service, switch, reason } => {
            let (on, reason) = switch.with_reason(reason.as_deref())?;
            let request = MaintenanceRequest { id: service.id.clone(), on, reason };
            (client.post("/v1/services/maintenance", &request), switch.done())
        }
        ServiceCommand::Pass(passed) => (report(passed, Status::Passing), "reported a success of"),
        ServiceCommand::Warn(warned) => (report(warned, Status::Warning), "reported a warning of"),
        ServiceCommand::Fail(failed) => (report(failed, Status::Critical), "reported a failure of"),
    };
    let text = |body: &IdBody| format!("{done} {}", output::printable(&body.id));
    let answer = answer?;
    answer.print(text)?;
    warn_if_not_stored(answer.parse::<IdBody>()?.not_stored);
    if matches!(args.command, ServiceCommand::Maintenance { switch: Switch::Off, .. })
        && let Ok(info) = client.get("/v1/info", &[]).and_then(|it| it.parse::<InfoBody>())
    {
        if info.maintenance.is_some() {
            let note = "the host stays in maintenance until `swim maintenance off`";
            output::failure::print_stderr(note);
        }
        super::rollout::records::warn_of_marks(client, &info.name);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::{Args as _, FromArgMatches as _};
    use serde_json::json;

    use super::*;

    /// Only the configuration file may have these keys.
    const WITHOUT_FLAG: [&str; 4] =
        ["command", "warning_exit_codes", "tls_cert_file", "tls_key_file"];

    #[test]
    fn each_key_of_a_check_has_its_flag() {
        let command = Definition::augment_args(clap::Command::new("add"));
        let mut found = BTreeSet::from(WITHOUT_FLAG.map(str::to_owned));
        for line in [
            "http=https://a method=POST body=b header=a:b follow-redirects warning-status=429",
            "http=https://a fail-on-redirect interval=1s timeout=1s",
            "tcp=a:1 tcp-use-tls tls-ca-file=ca.pem tls-server-name=a",
            "grpc=a:1 grpc-use-tls tls-skip-verify",
            "ttl=1s failures=3 failures-before-warning=2 successes=2 remove-after=1h",
            "ttl=1s initial-status=passing id=a name=b notes=c",
        ] {
            let flags = line.split(' ').map(|flag| format!("--check-{flag}"));
            let words = ["add", "web"].map(str::to_owned).into_iter().chain(flags);
            let matches = command.clone().try_get_matches_from(words).unwrap();
            let service = Definition::from_arg_matches(&matches).unwrap().service().unwrap();
            let keys = json!(service.checks[0]).as_object().unwrap().clone();
            assert_eq!(keys.len(), line.split(' ').count(), "{line}: {keys:?}");
            found.extend(keys.keys().cloned());
        }
        assert_eq!(found, Check::KEYS.iter().map(|key| (*key).to_owned()).collect());
        let flags = command.get_arguments().filter(|it| it.get_id().as_str().starts_with("check_"));
        assert_eq!(flags.count() + WITHOUT_FLAG.len(), Check::KEYS.len());
    }

    #[test]
    fn tagged_address_needs_a_valid_port() {
        let parse = |text| tagged_address(text).map(|(_, address)| address);
        assert_eq!(parse("wan=[::1]:80"), Ok(TaggedAddress::new("::1", 80)));
        assert_eq!(parse("wan=grpc://a:80"), Ok(TaggedAddress::new("grpc://a:80", 0)));
        assert!(parse("wan=192.0.2.1:99999").is_err());
    }
}
