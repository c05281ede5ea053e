//! `swim invite`: prints the invitation to this host's cluster.
//!
//! The keys come from the agent's files, so the right to read the keyring is the only way to a key.
//! A running agent adds only addresses, with which the invitation outlasts any one host.

use std::net::SocketAddr;

use swim_admin::routes::members::MemberBody;
use swim_cli::client::agent_view::AgentView;
use swim_cli::output;
use swim_cli::output::failure::{Failure, cannot, print_stderr};

use crate::settings::{self, Flags, Loaded, Rejected, Scope, Sealing, Settings, Severity, values};
use crate::setup::folders::{self, Folders};
use crate::setup::invitation::{self, Invitation};
use crate::setup::running_agent;

const NOTES: &str = "The invitation contains the cluster's key, so keep it secret. Its seeds are \
    this host, three other live members, and the names and first eight addresses of `join`. \
    Without a running agent, they are those of `join`, or else this host. By default, the command \
    reads the files of `swim init`. The flags and variables of `swim agent` apply too.";

/// Number of live members that an invitation names besides this host.
const OTHER_MEMBERS: usize = 3;
/// Most IP addresses of `join` that are passed on beside live members. Each invited host keeps all
/// seeds of its invitation, so the list would grow with each host that invites the next.
const MAX_PASSED_ON: usize = 8;

/// Print a secret line with which `swim init` lets another host join this cluster.
#[derive(clap::Args)]
#[command(mut_args = hide_irrelevant, after_help = NOTES)]
pub struct Args {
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

pub fn run(Args { flags }: Args) -> Result<(), Failure> {
    let has_given_seeds = flags.get("join").next().is_some();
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
    let seeds = if has_given_seeds { settings.join.clone() } else { seeds(&flags, &settings)? };
    let invitation = Invitation::new(settings.cluster.clone(), keyring.keys(), seeds);
    let line = invitation.map_err(cannot("read the history of the keyring"))?.to_line();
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
    flags.set_all("config", folders.all_config().map(Into::into).collect());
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

fn seeds(flags: &Flags, settings: &Settings) -> Result<Vec<String>, Failure> {
    let agent = running_agent::find(flags).unwrap_or_else(|why| {
        let why = output::printable(&why.to_string()).into_owned();
        print_stderr(&format!("warning: the invitation names no live members: {why}"));
        None
    });
    let mut seeds = match agent {
        Some(agent) => with_live_members(&settings.join, live_addresses(&agent)),
        None => settings.join.clone(),
    };
    if seeds.is_empty() {
        let address = own_address(settings)?;
        if address.port() == 0 {
            let why = "the agent takes a free port at each start: name a seed with --join";
            return Err(Failure::Usage(why.to_owned()));
        }
        seeds.push(address.to_string());
    }
    if settings.join.is_empty() && is_loopback(&seeds[0]) {
        print_stderr(&format!(
            "warning: no other host can reach the seed {}: set `bind`",
            seeds[0]
        ));
    }
    Ok(seeds)
}

/// Returns the address of the agent, and those of the members that have run longest. These are the
/// most likely to stay, and a repeated command names the same ones.
fn live_addresses(AgentView { info, members }: &AgentView) -> impl Iterator<Item = SocketAddr> {
    let is_other = |it: &&MemberBody| it.state == "alive" && it.name != info.name;
    let mut others = Vec::from_iter(members.iter().filter(is_other));
    // An incarnation begins with the time of the member's start.
    others.sort_by_cached_key(|it| it.incarnation.parse().unwrap_or(u64::MAX));
    let others = others.into_iter().take(OTHER_MEMBERS).map(|it| &it.address);
    [&info.address].into_iter().chain(others).filter_map(|address| address.parse().ok())
}

/// Puts the live members after the configured seeds, of which the first are the operator's own.
fn with_live_members(configured: &[String], live: impl Iterator<Item = SocketAddr>) -> Vec<String> {
    let (mut seeds, mut addresses) = (configured.to_vec(), 0);
    seeds.retain(|seed| {
        let is_address = seed.parse::<SocketAddr>().is_ok();
        addresses += usize::from(is_address);
        !is_address || addresses <= MAX_PASSED_ON
    });
    // An agent with seeds on other hosts is on loopback only while it waits for its network.
    let is_local_cluster = configured.iter().all(|seed| is_loopback(seed));
    for member in live.map(|address| address.to_string()) {
        if !seeds.contains(&member) && (is_local_cluster || !is_loopback(&member)) {
            seeds.push(member);
        }
    }
    seeds
}

fn is_loopback(seed: &str) -> bool {
    values::literal_ip(seed).is_some_and(|ip| ip.is_loopback())
}

fn own_address(settings: &Settings) -> Result<SocketAddr, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let address = runtime.map_err(cannot("start"))?.block_on(settings.node().first_address());
    address.map_err(|error| Failure::Failed(format!("{error}; or name a seed with --join")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(number: u8) -> SocketAddr {
        ([10, 0, 0, number], 7946).into()
    }

    #[test]
    fn chain_of_invitations_keeps_few_seeds() {
        let first = [host(100).to_string(), "srv:swim.test".to_owned()];
        let mut seeds = first.to_vec();
        for number in 1..50 {
            let live = [host(number + 1), host(number)];
            seeds = with_live_members(&seeds, live.into_iter());
            assert!(seeds.starts_with(&first) && seeds.len() <= MAX_PASSED_ON + 3, "{seeds:?}");
            assert!(live.iter().all(|it| seeds.contains(&it.to_string())), "{seeds:?}");
        }
    }

    #[test]
    fn agent_that_waits_on_loopback_is_no_seed() {
        let (configured, own) = ([host(1).to_string()], ([127, 0, 0, 1], 7946).into());
        assert_eq!(with_live_members(&configured, [own].into_iter()), configured);
    }
}
