//! `swim invite`: prints the invitation to this host's cluster.
//!
//! It reads the agent's files and asks no agent, so the right to read the keyring is the only way
//! to a key.

use std::net::SocketAddr;

use swim_cli::output;
use swim_cli::output::failure::{Failure, cannot, print_stderr};

use crate::settings::{self, Flags, Loaded, Rejected, Scope, Sealing, Settings, Severity};
use crate::setup::folders::{self, Folders};
use crate::setup::invitation::{self, Invitation};

const NOTES: &str = "The invitation contains the cluster's key, so keep it secret. Its seeds are \
    those of `join`, or else the address of this host. By default, the command reads the files of \
    `swim init`. The flags and variables of `swim agent` apply too.";

/// Print a secret line with which `swim init` lets another host join this cluster.
#[derive(clap::Args)]
#[command(mut_args = hide_irrelevant, after_help = NOTES)]
pub(crate) struct Args {
    #[command(flatten)]
    flags: Flags,
}

fn is_relevant(key: &str) -> bool {
    const KEYS: &str = "cluster join bind advertise allow dns_server keyring_file sealing \
        allow_plaintext transport";
    key.starts_with("tls_") || KEYS.split(' ').any(|it| it == key)
}

/// The flags are those of the agent, so that its command line can be copied.
fn hide_irrelevant(flag: clap::Arg) -> clap::Arg {
    let flag = flag.help_heading(None);
    match flag.get_id().as_str() {
        "config" => flag.help("Configuration file of the agent, or a directory [can be repeated]"),
        "join" => flag.help("Seeds for the new host, instead of the usual ones [can be repeated]"),
        _ => flag.hide(true),
    }
}

pub(crate) fn run(Args { flags }: Args) -> Result<(), Failure> {
    let flags = with_usual_config(flags.with_environment())?;
    let Loaded { settings, tls, .. } =
        settings::load(&flags, Scope::Only(is_relevant)).map_err(unreadable)?;
    let refuse = |why: &str| Err(Failure::Usage(why.to_owned()));
    if tls.is_some() {
        return refuse("this cluster admits hosts by certificates: use `swim tls issue`");
    }
    let Some(keyring) = &settings.keyring_file else {
        return refuse("this host has no keyring_file: run `swim init --cluster NAME` first");
    };
    if settings.sealing == Sealing::Accept {
        print_stderr("warning: this agent sends plaintext, so the other host needs `sealing` too");
    }
    let (cluster, keys) = (settings.cluster.clone(), keyring.0.ring().clone());
    let line = Invitation { cluster, keys, seeds: seeds(&settings)? }.to_line();
    // Leaves room for other encodings and line ends.
    if line.len() > invitation::MAX_LEN / 4 {
        return refuse("the invitation would be larger than 256 KiB: name fewer seeds with --join");
    }
    output::print(&line)
}

/// Adds the files of `swim init`, unless the flags name others.
fn with_usual_config(mut flags: Flags) -> Result<Flags, Failure> {
    if flags.get("config").next().is_some() {
        return Ok(flags);
    }
    let mut folders = Folders::usual()?;
    if !folders.config().exists() && folders::has_unit() {
        folders = Folders::Unit;
    }
    if folders.config().try_exists().is_ok_and(|exists| !exists) {
        if flags.get("keyring_file").next().is_some() {
            return Ok(flags);
        }
        return Err(Failure::Usage(format!(
            "there is no {}: run `swim init --cluster NAME` first, or name the agent's files with \
             --config",
            folders.config().display()
        )));
    }
    let paths = [folders.config()].into_iter().chain(folders.further_config());
    flags.set_all("config", paths.map(Into::into).collect());
    Ok(flags)
}

fn unreadable(rejected: Rejected) -> Failure {
    let is_keyring = |it: &settings::Problem| {
        it.severity == Severity::Unavailable && it.place.key.as_deref() == Some("keyring_file")
    };
    if !rejected.report.errors().iter().all(is_keyring) {
        return rejected.into();
    }
    let hint =
        "an invitation needs the keyring, which only root (sudo) and the agent's user can read";
    Failure::Failed(format!("{}; {hint}", Failure::from(rejected)))
}

fn seeds(settings: &Settings) -> Result<Vec<String>, Failure> {
    if !settings.join.is_empty() {
        return Ok(settings.join.clone());
    }
    let address = own_address(settings)?;
    if address.port() == 0 {
        let why = "the agent takes a free port at each start: name a seed with --join";
        return Err(Failure::Usage(why.to_owned()));
    }
    if address.ip().is_loopback() {
        print_stderr(&format!("warning: no other host can reach the seed {address}: set `bind`"));
    }
    Ok(vec![address.to_string()])
}

fn own_address(settings: &Settings) -> Result<SocketAddr, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let address = runtime.map_err(cannot("start"))?.block_on(settings.node().first_address());
    address.map_err(|error| Failure::Failed(format!("{error}; or name a seed with --join")))
}
