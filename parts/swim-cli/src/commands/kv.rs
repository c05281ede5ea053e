//! `swim kv`: writes the keys of this agent, and reads those of all members.

use std::fs::File;
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};

use clap::Subcommand;
use swim_admin::payload::PayloadBody;
use swim_admin::routes::kv::{EntriesBody, EntryBody, WriteRequest, WrittenBody};
use swim_cluster::kv::{MAX_KEY, MAX_VALUE};
use swim_util::home;

use crate::client::{Client, Format};
use crate::commands::event;
use crate::output;
use crate::output::failure::{self, Failure};
use crate::output::trouble::{warn_of_awaited, warn_of_stale};

/// Set keys of this agent, and read the keys of all members.
#[derive(clap::Args)]
#[command(after_help = "Example: swim kv set shard/7 ready; swim kv list --prefix shard/")]
pub struct Args {
    #[command(subcommand)]
    command: KvCommand,
    #[command(flatten)]
    client: Client,
}

#[derive(Subcommand)]
enum KvCommand {
    /// Set a key of this agent. A data directory keeps it across restarts.
    Set {
        /// 1 to 255 bytes.
        #[arg(value_parser = key)]
        key: String,
        /// At most 64 KiB; `-` reads it from standard input.
        #[arg(required_unless_present = "file", allow_negative_numbers = true)]
        value: Option<String>,
        /// Read the value from a file.
        #[arg(long, value_name = "FILE", conflicts_with = "value")]
        file: Option<PathBuf>,
        /// Do not store the key, so that it ends with the agent's process.
        #[arg(long)]
        ephemeral: bool,
    },
    /// Remove keys of this agent.
    #[command(aliases = ["remove", "delete", "del"])]
    Rm {
        /// The keys to remove. It is not an error if one does not exist.
        #[arg(required = true, value_name = "KEY", value_parser = key)]
        keys: Vec<String>,
    },
    /// Print one value and nothing else.
    Get {
        /// The member that owns the key.
        member: String,
        /// The key.
        #[arg(value_parser = key)]
        key: String,
    },
    /// List keys with their values.
    #[command(alias = "ls")]
    List(Selection),
    /// Print the keys, and then their changes until Ctrl-C.
    Watch(Selection),
}

#[derive(clap::Args)]
struct Selection {
    /// Only the keys of this member.
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// Only keys that begin with this text.
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
}

impl Selection {
    fn query(&self) -> Vec<(&str, String)> {
        let pairs = [("member", &self.member), ("prefix", &self.prefix)];
        pairs.into_iter().filter_map(|(name, value)| Some((name, value.clone()?))).collect()
    }
}

fn key(text: &str) -> Result<String, String> {
    match text.len() {
        1..=MAX_KEY => Ok(text.to_owned()),
        len => Err(format!("a key of {len} bytes is not within 1 to {MAX_KEY}")),
    }
}

pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let client = &args.client;
    match &args.command {
        KvCommand::Set { key, value, file, ephemeral } => {
            let value = PayloadBody::new(read_value(value.as_deref(), file.as_deref())?);
            let entry =
                |text: Option<String>| text.map(|it| (key.clone(), it)).into_iter().collect();
            let (set, set_base64) = (entry(value.payload), entry(value.payload_base64));
            let request =
                WriteRequest { set, set_base64, remove: Vec::new(), ephemeral: *ephemeral };
            client.put("/v1/kv", &request)?.print(|body: &WrittenBody| {
                format!("set {} (version {})", output::printable(key), body.version)
            })
        }
        KvCommand::Rm { keys } => remove(client, keys),
        KvCommand::Get { member, key } => get(client, member, key),
        KvCommand::List(selection) => client.get("/v1/kv", &selection.query())?.print(table),
        KvCommand::Watch(selection) => watch(client, selection),
    }
}

fn remove(client: &Client, keys: &[String]) -> Result<(), Failure> {
    let request = WriteRequest { remove: keys.to_vec(), ..WriteRequest::default() };
    let response = client.put("/v1/kv", &request)?;
    response.print(|body: &WrittenBody| {
        match output::names(keys.iter().filter(|key| !body.absent.contains(*key))).as_str() {
            "" => "nothing to remove".to_owned(),
            removed => format!("removed {removed} (version {})", body.version),
        }
    })?;
    for key in response.parse::<WrittenBody>()?.absent {
        failure::print_stderr(&format!("this agent has no key {key:?}"));
    }
    Ok(())
}

fn read_value(argument: Option<&str>, file: Option<&Path>) -> Result<Vec<u8>, Failure> {
    let name = file.map_or("standard input".to_owned(), |path| path.display().to_string());
    let failed = |error: io::Error| Failure::Usage(format!("cannot read {name}: {error}"));
    let source: Box<dyn Read> = match (argument, file) {
        (_, Some(path)) => {
            Box::new(File::open(home::expand(path).map_err(Failure::Usage)?).map_err(failed)?)
        }
        (Some("-") | None, None) => Box::new(io::stdin()),
        (Some(text), None) => Box::new(text.as_bytes()),
    };
    let mut value = Vec::new();
    source.take(MAX_VALUE as u64 + 1).read_to_end(&mut value).map_err(failed)?;
    if value.len() > MAX_VALUE {
        return Err(Failure::Usage(format!("the value is above the limit of {MAX_VALUE} bytes")));
    }
    Ok(value)
}

/// Prints the exact bytes of a value, unless a terminal would interpret them.
fn get(client: &Client, member: &str, key: &str) -> Result<(), Failure> {
    let query = [("member", member.into()), ("prefix", key.into()), ("limit", "1".into())];
    let body: EntriesBody = client.get("/v1/kv", &query)?.parse()?;
    warn_of_stale(&body.stale_members);
    let Some(entry) = body.entries.into_iter().find(|entry| entry.key == key) else {
        // The error of this route says whether the member or the key is unknown.
        client.get("/v1/kv/value", &[("member", member.into()), ("key", key.into())])?;
        return Err(Failure::Failed(format!("{member:?} had no key {key:?}")));
    };
    if client.format == Format::Json {
        return output::print_json(&entry);
    }
    if io::IsTerminal::is_terminal(&io::stdout()) {
        let text = match entry.value.as_deref() {
            Some(text) => text.lines().map(output::printable).collect::<Vec<_>>().join("\n"),
            None => event::payload_text(&payload(&entry)),
        };
        return output::print(&text);
    }
    let bytes = payload(&entry).bytes().map_err(Failure::Failed)?;
    io::stdout().write_all(&bytes)?;
    Ok(io::stdout().flush()?)
}

fn payload(entry: &EntryBody) -> PayloadBody {
    PayloadBody { payload: entry.value.clone(), payload_base64: entry.value_base64.clone() }
}

fn table(body: &EntriesBody) -> String {
    if body.stale && body.awaited_members.is_empty() {
        failure::print_stderr(
            "warning: the agent may reach only a part of its cluster, so the keys of others may be \
             old or missing; see `swim info`",
        );
    }
    warn_of_awaited(&body.awaited_members);
    warn_of_stale(&body.stale_members);
    let row = |entry: &EntryBody| {
        let value = event::shortened_payload(&payload(entry));
        [output::printable(&entry.member).into(), output::printable(&entry.key).into(), value]
    };
    output::table(["MEMBER", "KEY", "VALUE"], body.entries.iter().map(row).collect()).to_string()
}

fn watch(client: &Client, selection: &Selection) -> Result<(), Failure> {
    let lines = client.get_lines("/v1/kv/watch", &selection.query(), None)?;
    failure::print_stderr(&format!("watching the keys at {}", client.http_addr));
    client.print_events(lines, |data| {
        let entry: EntryBody = serde_json::from_str(data)
            .map_err(|error| Failure::Failed(format!("not a key of a swim agent: {error}")))?;
        let action = if entry.removed { "removed" } else { "set" };
        let [member, key] = [&entry.member, &entry.key].map(|text| output::printable(text));
        let value = event::shortened_payload(&payload(&entry));
        Ok(format!("{action:<7}  {member}  {key}  {value}").trim_end().to_owned())
    })
}
