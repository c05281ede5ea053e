//! `swim keys`: lists and replaces the encryption keys of all members.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use clap::Subcommand;
use swim_admin::routes::keys::{ChangeBody, IdRequest, InstallRequest, KeysBody};
use swim_cluster::keys::{KeyId, Keys, Zeroizing};

use crate::client::{CHANGE_TIMEOUT, Client, Format};
use crate::output;
use crate::output::failure::{Failure, print_stderr};

/// List or replace the encryption keys of all members.
#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: KeysCommand,
    #[command(flatten)]
    client: Client,
}

#[derive(Subcommand)]
enum KeysCommand {
    /// List the keys. [n/m] means that n of m members have the key; m includes dead members.
    #[command(alias = "ls")]
    List,
    /// Install a key on all members, which can then decrypt with it. Do not use this command after
    /// a theft of the current key: the thief can decrypt the new key.
    Install {
        /// File with the key, from `swim keygen`.
        #[arg(long, value_name = "FILE", value_parser = KeyFile::from_str)]
        key_file: KeyFile,
    },
    /// Make all members encrypt with an installed key. The command is refused until every member
    /// has confirmed that it has the key.
    Use(KeyArgs),
    /// Remove a key from all members. The command is refused until every member has confirmed that
    /// it encrypts with another key.
    #[command(aliases = ["remove", "delete", "del"])]
    Rm(KeyArgs),
}

#[derive(clap::Args)]
struct KeyArgs {
    /// ID of the key, from `swim keys list`.
    #[arg(value_name = "ID", value_parser = KeyId::from_str)]
    id: KeyId,
    /// Proceed even if this cuts members off.
    #[arg(long)]
    force: bool,
}

/// Key from a file that contains exactly one key and is not world-readable.
#[derive(Clone)]
struct KeyFile(Arc<Zeroizing<String>>);

impl FromStr for KeyFile {
    type Err = String;

    fn from_str(path: &str) -> Result<Self, String> {
        let keys = Keys::read(path).map_err(|error| error.to_string())?;
        match keys.ring().len() {
            1 => Ok(Self(Arc::new(keys.ring().primary().to_text()))),
            count => Err(format!("expected one key, found {count}")),
        }
    }
}

/// Sends one request. The agent answers when the members have answered.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    // Even for the list, the agent waits 10 s for members that do not answer.
    let client = &args.client.within(CHANGE_TIMEOUT);
    match &args.command {
        KeysCommand::List => client.get("/v1/keys", &[])?.print(to_text),
        KeysCommand::Install { key_file } => {
            let request = InstallRequest { key: Zeroizing::clone(&key_file.0) };
            let body: ChangeBody =
                client.confidential().post("/v1/keys/install", &request)?.parse()?;
            print_change(&body, "installed", client.format)?;
            check_confirmed(&body, "installed")
        }
        KeysCommand::Use(key) => change_key(client, "/v1/keys/use", key, "in use"),
        KeysCommand::Rm(key) => {
            // Without `--force`, the agent rejects an unknown key.
            let is_unknown = key.force && !is_installed(client, key.id)?;
            let result = if is_unknown { "not installed" } else { "removed" };
            change_key(client, "/v1/keys/remove", key, result)
        }
    }
}

fn is_installed(client: &Client, id: KeyId) -> Result<bool, Failure> {
    let body: KeysBody = client.get("/v1/keys", &[])?.parse()?;
    Ok(body.keys.iter().any(|key| key.id == id.to_string()))
}

/// Requests the change of an installed key. `result` describes the key after the change.
fn change_key(client: &Client, path: &str, key: &KeyArgs, result: &str) -> Result<(), Failure> {
    let request = IdRequest { id: key.id.to_string(), force: key.force };
    let body: ChangeBody = client.post(path, &request)?.parse()?;
    print_change(&body, result, client.format)?;
    // With `--force`, missing confirmations are not a failure.
    if key.force { Ok(()) } else { check_confirmed(&body, result) }
}

/// Fails if a member has not confirmed the change.
fn check_confirmed(body: &ChangeBody, result: &str) -> Result<(), Failure> {
    if body.unconfirmed.is_empty() {
        return Ok(());
    }
    let ChangeBody { id, confirmed, members, .. } = body;
    let id = output::printable(id);
    Err(Failure::Failed(format!("key {id} is {result} on only {confirmed} of {members} members")))
}

fn print_change(body: &ChangeBody, result: &str, format: Format) -> Result<(), Failure> {
    if !body.left.is_empty() {
        print_stderr(&format!(
            "warning: these members left in the last hour and miss this change: {}; repeat \
             `swim keys install` when they are back, or else give each a new invitation \
             (`swim invite`)",
            output::names(&body.left)
        ));
    }
    if format == Format::Json {
        return output::print_json(body);
    }
    let ChangeBody { id, confirmed, members, unconfirmed, .. } = body;
    let id = output::printable(id);
    let unconfirmed = unconfirmed_lines(unconfirmed);
    output::print(&format!("{id} {result} [{confirmed}/{members}]{unconfirmed}"))
}

fn to_text(body: &KeysBody) -> String {
    let members = body.members;
    let mut rows = Vec::new();
    for key in &body.keys {
        rows.push([
            output::printable(&key.id).into_owned(),
            output::printable(&key.algorithm).into_owned(),
            format!("[{}/{members}]", key.held),
            format!("[{}/{members}]", key.primary),
        ]);
    }
    let table = output::table(["KEY", "ALGORITHM", "HELD", "PRIMARY"], rows);
    let mode =
        |(mode, count): (&String, _)| format!("{} [{count}/{members}]", output::printable(mode));
    let modes: Vec<_> = body.sealing.iter().map(mode).collect();
    let unconfirmed = unconfirmed_lines(&body.unconfirmed);
    format!("{table}\nsealing: {}{unconfirmed}", modes.join(", "))
}

/// Returns a line for each member that has not confirmed.
fn unconfirmed_lines(unconfirmed: &BTreeMap<String, String>) -> String {
    let mut lines = String::new();
    for (name, why) in unconfirmed {
        let name = output::printable(name);
        lines.push_str(&format!("\nnot confirmed by {name}: {}", output::printable(why)));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use swim_admin::routes::keys::KeyBody;

    #[test]
    fn unconfirmed_members_are_listed_and_escaped() {
        let key = |id: &str, held, primary| {
            let algorithm = "aes-256-gcm".to_owned();
            KeyBody { id: id.to_owned(), algorithm, held, primary }
        };
        let body = KeysBody {
            members: 3,
            keys: vec![key("1f2e3d4c", 2, 2), key("5a6b7c8d", 1, 0)],
            sealing: BTreeMap::from([("require".to_owned(), 2)]),
            unconfirmed: BTreeMap::from([("n3\u{1b}".to_owned(), "dead".to_owned())]),
        };
        assert_eq!(
            to_text(&body),
            "KEY       ALGORITHM    HELD   PRIMARY\n\
             1f2e3d4c  aes-256-gcm  [2/3]  [2/3]\n\
             5a6b7c8d  aes-256-gcm  [1/3]  [0/3]\n\
             sealing: require [2/3]\n\
             not confirmed by n3\\u{1b}: dead"
        );
    }
}
