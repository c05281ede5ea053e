//! `swim tls check`: reads a set of files as an agent would, and describes the certificate.

use std::path::PathBuf;

use swim_cli::output;
use swim_cli::output::failure::{Failure, print_stderr};
use swim_cluster::internal::home;
use swim_cluster::swim_transport::CertificateProblem;

use crate::agent::config::file::{self, File};
use crate::agent::config::tls::{TlsSettings, Transport};
use crate::agent::transport::Tls;

#[derive(clap::Args)]
#[command(mut_args = hide_irrelevant)]
pub(crate) struct Args {
    #[command(flatten)]
    tls: TlsSettings,
    /// Also check that a member with this name can use the certificate.
    #[arg(long)]
    name: Option<String>,
    /// Take the settings from this configuration file; flags override it.
    #[arg(long, value_name = "FILE.toml")]
    config: Option<PathBuf>,
}

/// The flags are those of the agent, so that its command line can be copied.
fn hide_irrelevant(flag: clap::Arg) -> clap::Arg {
    let is_irrelevant = ["transport", "tls_mode"].contains(&flag.get_id().as_str());
    flag.hide(is_irrelevant)
}

pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let file = match &args.config {
        Some(path) => {
            let text = file::read_text(&home::expand(path).map_err(Failure::Usage)?)?;
            File::parse(&text).map_err(|why| file::invalid_file(path, &why))?
        }
        None => File::default(),
    };
    let settings =
        TlsSettings { transport: Some(Transport::Quic), ..args.tls.clone().or(file.tls()) };
    if [&settings.tls_ca, &settings.tls_cert, &settings.tls_key].contains(&&None) {
        let why = "name the files with --tls-ca, --tls-cert and --tls-key, or with --config";
        return Err(Failure::Usage(why.to_owned()));
    }
    let tls = Tls::read(settings).map_err(|error| match error.is_untimely {
        true => Failure::Failed(error.to_string()),
        false => Failure::Usage(error.to_string()),
    })?;
    let identity = &tls.identity;
    let name = args.name.as_ref().or(file.name.as_ref());
    if name.map_or(identity.names().is_empty(), |name| !identity.is_for(name)) {
        return Err(Failure::Usage(tls.name_error(name.map_or("a member", String::as_str))));
    }
    let mut warnings = tls.warnings();
    match identity.problem() {
        Some(CertificateProblem::ExpiresSoon(text)) => warnings.push(text),
        Some(problem) => {
            return Err(Failure::Failed(format!("tls_cert: {}: {problem}", tls.cert().display())));
        }
        None => {}
    }
    for warning in warnings {
        print_stderr(&format!("warning: {}", output::printable(&warning)));
    }
    let mut lines = identity.describe();
    lines.push(format!("member names: {}", identity.names().join(", ")));
    lines.push(format!("{}: ok", tls.cert().display()));
    let lines: Vec<_> = lines.iter().map(|line| output::printable(line)).collect();
    output::print(&lines.join("\n"))
}
