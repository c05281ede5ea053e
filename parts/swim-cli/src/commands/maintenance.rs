//! `swim maintenance`: takes all services of this agent out, or puts them back.

use clap::ValueEnum;
use swim_admin::routes::info::InfoBody;
use swim_admin::routes::maintenance::{HostMaintenanceBody, HostMaintenanceRequest};

use crate::client::{Client, Format};
use crate::output::failure::{self, Failure};
use crate::output::{self, printable};

/// Take all services of this host out of all answers, or put them back.
#[derive(clap::Args)]
#[command(after_help = "Example: swim maintenance on --reason 'kernel update'\n\
    For a single service, use `swim service maintenance ID on`.")]
pub struct Args {
    /// `on` takes the services out of all answers, and `off` puts them back. If omitted, prints
    /// whether the host is in maintenance.
    #[arg(value_enum)]
    switch: Option<Switch>,
    /// A text that all members show.
    #[arg(long, value_name = "TEXT", requires = "switch")]
    reason: Option<String>,
    #[command(flatten)]
    client: Client,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(super) enum Switch {
    On,
    Off,
}

impl Switch {
    /// Returns the fields `on` and `reason` of a request.
    pub(super) fn with_reason(self, reason: Option<&str>) -> Result<(bool, String), Failure> {
        if self == Self::Off && reason.is_some() {
            return Err(Failure::Usage("--reason needs `on`".to_owned()));
        }
        Ok((self == Self::On, reason.unwrap_or_default().to_owned()))
    }

    /// Returns the words before the subject of a change.
    pub(super) fn done(self) -> &'static str {
        match self {
            Self::On => "began the maintenance of",
            Self::Off => "ended the maintenance of",
        }
    }
}

pub(crate) fn run(Args { switch, reason, client }: &Args) -> Result<(), Failure> {
    let Some(switch) = switch else { return show(client) };
    let (on, reason) = switch.with_reason(reason.as_deref())?;
    let answer = client.post("/v1/maintenance", &HostMaintenanceRequest { on, reason })?;
    let text = |body: &HostMaintenanceBody| format!("{} {}", switch.done(), printable(&body.name));
    answer.print(text)?;
    let HostMaintenanceBody { name, not_stored } = answer.parse()?;
    warn_if_not_stored(not_stored);
    if !on {
        super::rollout::records::warn_of_marks(client, &name);
    }
    Ok(())
}

fn show(client: &Client) -> Result<(), Failure> {
    let reason = client.get("/v1/info", &[])?.parse::<InfoBody>()?.maintenance;
    match client.format {
        Format::Table => output::print(&state(reason.as_deref())),
        Format::Json => {
            let (on, reason) = (reason.is_some(), reason.unwrap_or_default());
            output::print_json(&HostMaintenanceRequest { on, reason })
        }
    }
}

/// Describes the maintenance of a host, from its reason.
pub(super) fn state(reason: Option<&str>) -> String {
    match reason {
        None => "off".to_owned(),
        Some("") => "on".to_owned(),
        Some(reason) => format!("on: {}", printable(reason)),
    }
}

pub(super) fn warn_if_not_stored(why: Option<String>) {
    if let Some(why) = why {
        let why = printable(&why);
        failure::print_stderr(&format!(
            "warning: changed, but not stored yet: {why}. The agent tries again, and loses the \
             change if it restarts before that succeeds"
        ));
    }
}
