//! `swim members`: lists the members.

use std::io::IsTerminal;
use std::thread;
use std::time::Duration;

use clap::{Subcommand, ValueEnum};
use swim_admin::patterns::Budget;
use swim_admin::routes::force_leave::ForceLeaveRequest;
use swim_admin::routes::members::{ContactBody, MembersBody};

use crate::client::{Client, Format, ResponseBody, address};
use crate::commands::{force_leave, meta};
use crate::output::failure::Failure;
use crate::output::length::{self, Length};
use crate::output::trouble::{state_rank, warn_of_awaited};
use crate::output::{self, member};

/// List the members that the agent knows, dead and suspect ones first.
#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct Args {
    #[command(subcommand)]
    command: Option<MembersCommand>,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    client: Client,
}

#[derive(Subcommand)]
enum MembersCommand {
    /// List the members, as `swim members` does.
    #[command(alias = "ls")]
    List(ListArgs),
    /// Remove a failed member from the member lists, as `swim force-leave --prune` does.
    #[command(aliases = ["remove", "delete", "del"])]
    Rm {
        /// Name of the member.
        #[arg(value_parser = address::member_name)]
        name: String,
    },
}

#[derive(clap::Args, Default, PartialEq)]
struct ListArgs {
    /// Only members in this state; can be repeated.
    #[arg(long, value_enum, value_name = "STATE", value_delimiter = ',')]
    state: Vec<StateFilter>,
    /// Only members whose metadata matches; can be repeated, and all must match. The pattern can
    /// match anywhere in the value: anchor it with `^` and `$`.
    #[arg(long, value_name = "K=REGEX", value_parser = key_regex)]
    meta: Vec<String>,
    /// Only members whose name matches; the pattern can match anywhere in it.
    #[arg(long, value_name = "REGEX", value_parser = regex)]
    name: Option<String>,
    /// Add the column INCARNATION to the table. JSON always has the incarnations.
    #[arg(long)]
    incarnations: bool,
    /// Print again after each change, until Ctrl-C.
    #[arg(long)]
    watch: bool,
}

/// The values of `--state`.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum StateFilter {
    Alive,
    Suspect,
    // Serf and Consul call this state failed.
    #[value(alias = "failed")]
    Dead,
    Left,
}

/// Checks a regular expression before it is sent, so that a mistake is a usage error.
fn regex(text: &str) -> Result<String, String> {
    Budget::default().compile(text).map(|_| text.to_owned())
}

pub(crate) fn key_regex(text: &str) -> Result<String, String> {
    let Ok((_, pattern)) = meta::pair(text) else { return Err("expected KEY=REGEX".to_owned()) };
    regex(&pattern)?;
    Ok(text.to_owned())
}

pub(crate) fn run(Args { command, list: options, client }: &Args) -> Result<(), Failure> {
    match command {
        None => list(options, client),
        Some(_) if *options != ListArgs::default() => {
            Err(Failure::Usage("the options of the list follow `swim members list`".to_owned()))
        }
        Some(MembersCommand::List(options)) => list(options, client),
        Some(MembersCommand::Rm { name }) => {
            force_leave::send(client, &ForceLeaveRequest { name: name.clone(), prune: true })
        }
    }
}

/// Sends one request, or one per second until Ctrl-C.
fn list(args: &ListArgs, client: &Client) -> Result<(), Failure> {
    let query = query(args);
    if !args.watch {
        let body = client.get("/v1/members", &query)?;
        return body.print(|body| to_text(body, args.incarnations));
    }
    let mut printed = None;
    loop {
        print_changes(args, client.format, &client.get("/v1/members", &query)?, &mut printed)?;
        thread::sleep(Duration::from_secs(1));
    }
}

/// Returns the query parameters of the filters.
fn query(args: &ListArgs) -> Vec<(&'static str, String)> {
    let states = args.state.iter().filter_map(ValueEnum::to_possible_value);
    let mut query: Vec<_> = states.map(|state| ("state", state.get_name().to_owned())).collect();
    query.extend(args.name.iter().map(|name| ("name", name.clone())));
    query.extend(args.meta.iter().map(|meta| ("meta", meta.clone())));
    query
}

/// Prints the members if they have changed. A terminal is always redrawn, because the ages change.
fn print_changes(
    args: &ListArgs,
    format: Format,
    body: &ResponseBody,
    printed: &mut Option<MembersBody>,
) -> Result<(), Failure> {
    let mut members: MembersBody = body.parse()?;
    let table = to_text(&members, args.incarnations);
    // Ages and contact data always differ, so they do not count as a change.
    for member in &mut members.members {
        member.age_ms = 0;
        member.contact = ContactBody::default();
    }
    let is_changed = printed.as_ref().is_none_or(|printed| printed.members != members.members);
    if std::io::stdout().is_terminal() && format == Format::Table {
        output::print(&format!("{CLEAR}{table}"))?;
    } else if is_changed {
        body.print(|_: &MembersBody| format!("{table}\n"))?;
    }
    *printed = Some(members);
    Ok(())
}

/// Moves to the upper left corner and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[2J";

fn to_text(body: &MembersBody, with_incarnations: bool) -> String {
    warn_of_awaited(&body.awaited_members);
    length::fitting(|length| table(body, with_incarnations, length))
}

fn table(body: &MembersBody, with_incarnations: bool, length: Length) -> output::Table {
    let mut members: Vec<_> = body.members.iter().collect();
    members.sort_by_key(|&member| (state_rank(&member.state), &member.name));
    let mut header = Vec::from(member::HEADER);
    let mut rows = Vec::new();
    for member in members {
        let [name, address, state, age, seen, round_trip, stream, metadata] =
            member::row(member, length);
        let seen = member::unreachable(member).unwrap_or(seen);
        let mut row = vec![name, address, state, age, seen, round_trip, stream, metadata];
        if with_incarnations {
            row.insert(3, output::printable(&member.incarnation).into_owned());
        }
        rows.push(row);
    }
    if with_incarnations {
        header.insert(3, "INCARNATION");
    }
    output::table(header, rows)
}

/// The end of `swim members --help`.
const AFTER_HELP: &str = "\
Example: swim members --state alive,suspect --name '^web' --meta role=db

A suspect member may only be paused, so keep it in a list of backends.

The table lists dead members first, then suspect and alive ones, and those that have left last.
JSON is sorted by name.

Columns, as this agent sees the members:
  STATE        followed by `(standby)` if the member's program has put it into standby
  INCARNATION  only with --incarnations. It grows when the member restarts, changes its metadata
               or refutes a suspicion
  AGE          time since the agent last changed its record of the member
  SEEN         time since the agent last received data from the member. In a large cluster, it is
               often long: compare it with the probe interval times the number of members. An
               isolated agent shows `unreachable since TIME` instead
  RTT          smoothed round trip of direct probes
  STREAM       result of the last stream from the agent to the member: ok or failing. If SEEN is
               short and STREAM is failing, a firewall allows UDP and blocks TCP
A dash means no value yet. SEEN, RTT and STREAM of the agent itself are always dashes.";

#[cfg(test)]
mod tests {
    use super::{Length, key_regex, regex, table};
    use crate::commands::top::fixtures::members;
    use swim_admin::routes::members::MembersBody;

    #[test]
    fn table_lists_dead_and_suspect_members_first() {
        let states =
            [("a", "left"), ("b", "alive"), ("c", "suspect"), ("d", "dead"), ("e", "dead")];
        let table = table(&members(&states), false, Length::Whole).fitted(None);
        let names: Vec<_> = table.lines().filter_map(|line| line.split(' ').next()).collect();
        assert_eq!(names, ["NAME", "d", "e", "c", "b", "a"]);
    }

    #[test]
    fn standby_follows_the_state() {
        let mut body = members(&[("a", "alive")]);
        body.members[0].standby = true;
        assert!(table(&body, false, Length::Whole).fitted(None).contains("  alive (standby)  "));
    }

    #[test]
    fn invalid_regex_is_rejected_in_one_line() {
        let error = regex("a(").unwrap_err();
        assert!(error.contains("unclosed group") && !error.contains('\n'), "{error}");
        assert!(key_regex("role=a(").is_err() && key_regex("role").is_err());
    }

    #[test]
    fn members_are_printed_as_a_table() {
        let body: MembersBody = serde_json::from_str(
            r#"{"members":[{"name":"n1","address":"127.0.0.1:1","state":"alive","incarnation":"7",
            "metadata":{"role":"web","zone":"a"},"last_update":"T","age_ms":61000,"last_seen_ms":1500,"round_trip_ms":0.25,
            "standby":false,"paths":{"datagram":null,"stream":{"state":"failing","age_ms":3,"why":"refused"}}}]}"#,
        )
        .unwrap();
        assert_eq!(
            table(&body, false, Length::Shortened).fitted(None),
            "NAME  ADDRESS      STATE  AGE    SEEN  RTT     STREAM   METADATA\n\
             n1    127.0.0.1:1  alive  1m 1s  1s    0.2 ms  failing  role=web zone=a"
        );
        assert_eq!(
            table(&body, true, Length::Shortened).fitted(None),
            "NAME  ADDRESS      STATE  INCARNATION  AGE    SEEN  RTT     STREAM   METADATA\n\
             n1    127.0.0.1:1  alive  7            1m 1s  1s    0.2 ms  failing  role=web zone=a"
        );
    }
}
