//! `swim monitor`: prints the events of members, users and services, past ones or as they arrive.

use std::collections::VecDeque;
use std::time::Duration;

use swim_admin::routes::events::MAX_SINCE_MS;
use swim_admin::routes::events::past::HistoryEndBody;
use swim_admin::routes::info::InfoBody;
use swim_admin::time::millis;
use swim_cluster::EventStream;
use swim_util::duration;

use crate::client::{Client, Format, Lines, address};
use crate::commands::completeness;
use crate::commands::event_line::{history_end, to_screen, to_text};
use crate::commands::info::terminal_size;
use crate::output::cause::Reader;
use crate::output::failure::{self, Failure};
use crate::output::{self, wrap};

/// Print member events, user events and service events as they arrive, or past ones.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    client: Client,
    /// Number of the latest past events to print first, 0 to 512.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(0..=EventStream::KEPT as i64))]
    backlog: u16,
    /// Print the events of this time, such as 2h, say which are missing, and exit.
    #[arg(long, value_name = "TIME", value_parser = duration::parse, conflicts_with = "backlog")]
    since: Option<Duration>,
    /// Print only the events of this member and of its instances, and those that it has sent.
    #[arg(long, value_name = "NAME", value_parser = address::member_name)]
    member: Option<String>,
    /// Print only the deploys of this service and the changes of its instances, also by the death
    /// of a member.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    service: Option<String>,
    /// Include service events in the JSON output. The text output always has them, and so does the
    /// output with --since, --member or --service.
    #[arg(long)]
    services: bool,
}

/// Prints events until Ctrl-C, or until the agent stops, which is a failure. With `--since` it
/// prints only past ones.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let client = &args.client;
    let info: InfoBody = client.get("/v1/info", &[])?.parse()?;
    if args.since.is_some() || args.member.is_some() || args.service.is_some() {
        return print_selection(args, &info);
    }
    // A script may not expect further kinds of events.
    let with_services = args.services || client.format == Format::Table;
    let query = [("backlog", args.backlog.to_string()), ("services", with_services.to_string())];
    let lines = client.get_lines("/v1/events", &query, None)?;
    announce(client, &info);
    client.print_events(lines, line)
}

/// Says that the stream is open, so that no later event is missed. The message goes to standard
/// error, because standard output is only for events.
fn announce(client: &Client, info: &InfoBody) {
    let name = output::printable(&info.name);
    failure::print_stderr(&format!("watching {name} at {}", client.http_addr));
}

fn line(data: &str) -> Result<String, Failure> {
    match Reader::of_stdout() {
        Reader::Person => to_screen(data, terminal_size().0),
        Reader::Script => to_text(data, Reader::Script),
    }
}

fn print_selection(args: &Args, info: &InfoBody) -> Result<(), Failure> {
    let client = &args.client;
    let mut lines = open_selection(args, info)?;
    // The agent's limit is for each type.
    let most = if args.since.is_some() { usize::MAX } else { args.backlog.into() };
    let (past, end) = read_past(client, &mut lines, most)?;
    let unknown = unknown_name(args, &end);
    if let (Some(_), Some(unknown)) = (args.since, &unknown) {
        return Err(Failure::Failed(format!("{unknown}; the agent's log has older events")));
    }
    if args.since.is_none() {
        // It may appear later.
        unknown.inspect(|unknown| failure::print_stderr(&format!("so far, {unknown}")));
        announce(client, info);
    }
    for data in &past {
        match client.format {
            Format::Json => output::print_json_text(data)?,
            Format::Table => output::print(&line(data)?)?,
        }
    }
    if args.since.is_none() {
        let is_end = |line: &String| data_of(line).and_then(history_end).is_some();
        return client.print_events(lines.filter(|it| !it.as_ref().is_ok_and(is_end)), line);
    }
    if past.is_empty() {
        failure::print_stderr("no events");
    }
    for text in completeness::with_ages(&end.complete) {
        failure::print_stderr(&match Reader::of_stdout() {
            Reader::Person => wrap::line(&text, terminal_size().0, wrap::ENTRY_INDENT),
            Reader::Script => text,
        });
    }
    Ok(())
}

fn open_selection<'a>(args: &'a Args, info: &InfoBody) -> Result<impl Lines + use<'a>, Failure> {
    let mut query = vec![("services", true.to_string())];
    match args.since {
        Some(since) => {
            let since_ms = millis(since).min(MAX_SINCE_MS);
            query.extend([("since_ms", since_ms.to_string()), ("once", true.to_string())]);
        }
        None => query.push(("backlog", args.backlog.to_string())),
    }
    query.extend(args.member.clone().map(|name| ("member", name)));
    query.extend(args.service.clone().map(|name| ("service", name)));
    args.client.get_lines("/v1/events", &query, None).map_err(|failure| match failure {
        Failure::Failed(why) if why.contains("unknown field") => Failure::Failed(format!(
            "the agent runs swim {}, which has no --since, --member and --service: upgrade it, or \
             use --backlog 512",
            output::printable(&info.version)
        )),
        other => other,
    })
}

fn data_of(line: &str) -> Option<&str> {
    line.strip_prefix("data:").map(str::trim_start)
}

/// Returns the last past events, and their end.
fn read_past(
    client: &Client,
    lines: &mut impl Lines,
    most: usize,
) -> Result<(VecDeque<String>, HistoryEndBody), Failure> {
    let mut past = VecDeque::new();
    for line in lines {
        let line = line?;
        let Some(data) = data_of(&line) else { continue };
        if let Some(end) = history_end(data) {
            return Ok((past, end));
        }
        past.push_back(data.to_owned());
        if past.len() > most {
            past.pop_front();
        }
    }
    Err(client.disconnected(&"it stopped"))
}

/// Describes a name that is probably misspelt. An empty list would suggest that nothing happened.
fn unknown_name(args: &Args, end: &HistoryEndBody) -> Option<String> {
    let (kind, name) = match (&args.member, &args.service) {
        (Some(name), _) if end.is_member_unknown => ("member", name),
        (_, Some(name)) if end.is_service_unknown => ("service", name),
        _ => return None,
    };
    Some(format!("the agent knows no {kind} named \"{}\"", output::printable(name)))
}
