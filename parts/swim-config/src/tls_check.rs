//! `swim tls check`: reads a set of files as an agent would, and describes the certificate.

use swim_cli::output::failure::{Failure, print_stderr};
use swim_cli::output::{self, printable};
use swim_cluster::swim_transport::CertificateProblem;
use swim_quic::internal::renewal::IdentityFiles as _;

use crate::settings::{self, Flags, Loaded, Scope, Severity};

#[derive(clap::Args)]
#[command(mut_args = hide_irrelevant)]
pub struct Args {
    #[command(flatten)]
    flags: Flags,
}

fn is_relevant(key: &str) -> bool {
    key.starts_with("tls_") || ["transport", "name", "config"].contains(&key)
}

/// The flags are those of the agent, so that its command line can be copied.
fn hide_irrelevant(flag: clap::Arg) -> clap::Arg {
    let key = flag.get_id().as_str();
    let is_hidden = !is_relevant(key) || ["transport", "tls_mode"].contains(&key);
    flag.hide(is_hidden).help_heading(None)
}

pub fn run(Args { mut flags }: Args) -> Result<(), Failure> {
    flags.set("transport", "quic");
    let loaded = settings::load(&flags, Scope::Only(is_relevant)).map_err(|rejected| {
        let errors = rejected.report.errors();
        if errors.iter().any(|it| it.place.key.as_deref() == Some("--transport")) {
            let why = "name the files with --tls-ca, --tls-cert and --tls-key, or with --config";
            Failure::Usage(why.to_owned())
        } else if errors.iter().all(|it| it.severity == Severity::Untimely) {
            rejected.into()
        } else {
            Failure::Several(rejected.report.lines(errors))
        }
    });
    let Loaded { settings, tls, mut warnings, .. } = loaded?;
    let (tls, path) =
        tls.zip(settings.tls_cert).expect("valid settings for QUIC have a certificate");
    let (identity, path) = (tls.identity(), path.display());
    match identity.problem() {
        Some(CertificateProblem::ExpiresSoon(text)) => warnings.push(text),
        Some(problem) => return Err(Failure::Failed(format!("tls_cert: {path}: {problem}"))),
        None => {}
    }
    for warning in warnings {
        print_stderr(&format!("warning: {}", printable(&warning)));
    }
    let mut lines = identity.describe();
    lines.push(format!("member names: {}", identity.names().join(", ")));
    lines.push(format!("{path}: ok"));
    let lines: Vec<_> = lines.iter().map(|line| printable(line)).collect();
    output::print(&lines.join("\n"))
}
