//! `swim query`: sends a query and prints the answers as they arrive.

mod batches;
mod outcome;
#[cfg_attr(not(feature = "catalog"), path = "no_service.rs")]
mod service;
mod targets;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swim_admin::payload::PayloadBody;
use swim_admin::routes::query::{QueryLine, QueryRequest};
use swim_admin::time::millis;
use swim_cluster::Query;
use swim_cluster::swim_core::UserQuery;
use swim_util::duration;

use self::outcome::Outcome;
use self::targets::Targets;
use crate::client::{Client, Format};
use crate::commands::rollout::order::{self, Ranks};
use crate::commands::{event, members};
use crate::output;
use crate::output::failure::{self, Failure};

/// Time after the timeout of a query in which the agent must finish its response.
const SUMMARY_TIME: Duration = Duration::from_secs(1);

const AFTER_HELP: &str = "Example: swim query uptime --meta role=^db --timeout 2s
In batches: swim query restart --service web --batch 25% --timeout 5m
For a new version of a service, see `swim deploy`.";

/// Send a query to members, and print acknowledgements and answers as they arrive.
#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct Args {
    /// Name of the query.
    name: String,
    /// Content of the query; `-` reads it from standard input.
    payload: Option<String>,
    #[command(flatten)]
    filters: Filters,
    /// Time for answers, such as 500ms, 5s or 2m.
    #[arg(long, default_value = "5s", value_name = "TIME", value_parser = duration::parse_timeout)]
    timeout: Duration,
    /// Query this many members at a time, such as 2 or 25%, in the order of their names. With
    /// --service, those with the fewest clients come first. Stops unless each member of a batch
    /// answers. Needs --timeout, which applies to each batch.
    #[arg(long, value_name = "N|N%", requires = "timeout", value_parser = order::Size::parse)]
    batch: Option<order::Size>,
    /// Do not request acknowledgements.
    #[arg(long)]
    no_ack: bool,
    /// Number of members that also relay each answer, at most 8; for networks that lose many
    /// packets.
    #[arg(long, default_value_t = 0, value_name = "N", value_parser = clap::value_parser!(u8).range(..=8))]
    relay: u8,
    #[command(flatten)]
    client: Client,
}

// The flags that select members. A doc comment would become the description of the command.
#[derive(Default, clap::Args)]
struct Filters {
    /// Only this member; can be repeated.
    #[arg(long, value_name = "NAME")]
    member: Vec<String>,
    /// Only members whose metadata matches; can be repeated, and all must match. The pattern can
    /// match anywhere in the value.
    #[arg(long, value_name = "K=REGEX", value_parser = members::key_regex)]
    meta: Vec<String>,
    /// Only members with an instance of this service, healthy or not.
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Leave this member out; can be repeated.
    #[arg(long, value_name = "NAME")]
    skip: Vec<String>,
}

impl Filters {
    /// Returns how many members one query can name.
    fn max_names(&self) -> usize {
        UserQuery::MAX_FILTERS.saturating_sub(self.meta.len()).max(1)
    }
}

/// The hosts of the selected service at one moment.
#[derive(Default)]
struct Look {
    ranks: Ranks,
    /// The reason of each that is critical or has a failed deploy.
    broken: BTreeMap<String, String>,
}

/// Extends the timeout by the waits that steps add to the configured ones. Returns true if the
/// query drains a service on one of the members.
fn extend_for_steps(
    client: &Client,
    request: &mut QueryRequest,
    service: Option<&str>,
    is_selected: impl Fn(&String) -> bool,
) -> Result<bool, Failure> {
    let added = match service::added_wait(client, &request.name, service, is_selected) {
        // An agent that has not joined, or a program that embeds a node, may offer no keys.
        Err(Failure::Failed(_)) if service.is_none() => None,
        added => added?,
    };
    let timeout = Duration::from_millis(request.timeout_ms.unwrap_or_default());
    let extended = timeout.saturating_add(added.unwrap_or_default()).min(Query::MAX_TIMEOUT);
    request.timeout_ms = Some(millis(extended));
    Ok(added.is_some())
}

/// Sends the query, and prints replies until all members have answered or the time is over.
///
/// # Errors
/// No live member matches, or a member has not answered for another reason than a missing handler.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let PayloadBody { payload, payload_base64 } = event::read_payload(args.payload.as_deref())?;
    let (client, filters) = (&args.client, &args.filters);
    let mut request = QueryRequest {
        name: args.name.clone(),
        payload,
        payload_base64,
        nodes: filters.member.clone(),
        meta: filters.meta.clone(),
        timeout_ms: Some(millis(args.timeout)),
        ack: Some(!args.no_ack),
        relays: args.relay,
    };
    if let Some(size) = args.batch {
        return batches::run(client, request, filters, size);
    }
    if filters.service.is_none() && filters.skip.is_empty() {
        let is_selected = |it: &String| filters.member.is_empty() || filters.member.contains(it);
        extend_for_steps(
            &client.within(args.timeout + SUMMARY_TIME),
            &mut request,
            None,
            is_selected,
        )?;
        let (outcome, queried) = query_once(client, &request, false, false)?;
        report_not_queried(filters, &queried)?;
        return outcome.result();
    }
    // The members know neither of these filters, so the query names them.
    let targets = Targets::find(client, filters)?;
    let (count, most) = (targets.live.len(), filters.max_names());
    if count > most {
        let why = format!("{count} members match, but a query names at most {most}: add --batch");
        return Err(Failure::Failed(why));
    }
    request.nodes = targets.live.iter().cloned().collect();
    let is_for_service = filters.service.is_some();
    let drains = extend_for_steps(client, &mut request, filters.service.as_deref(), |it| {
        targets.live.contains(it)
    })?;
    let (outcome, _) = query_once(client, &request, is_for_service, is_for_service && drains)?;
    if !targets.skipped.is_empty() {
        failure::print_stderr(&format!("skipped: {}", targets.skipped_text()));
    }
    outcome.result().and(targets.result(filters))
}

/// Sends one query, and prints its replies. Also returns the members that it was for. If it
/// `needs_handlers`, a member without one has failed.
fn query_once(
    client: &Client,
    request: &QueryRequest,
    is_for_service: bool,
    needs_handlers: bool,
) -> Result<(Outcome, BTreeSet<String>), Failure> {
    // With `--meta`, a named member need not be addressed.
    let mut outcome = Outcome::new(if request.meta.is_empty() { &request.nodes } else { &[] });
    let mut queried = BTreeSet::new();
    send(client, request, |line, text| {
        if let QueryLine::Query { expected, .. } = line {
            queried.clone_from(expected);
        }
        outcome.add(line);
        print_line(client.format, line, text)
    })?;
    outcome.unanswered.retain(|_, why| needs_handlers || !why.is_without_handler());
    outcome.note_joint_refusal();
    let failed = outcome.failed_handlers();
    outcome.explain(service::failures(client, &request.name, is_for_service, &failed));
    Ok((outcome, queried))
}

/// Reports the members named by `--member` that another filter has left out.
///
/// # Errors
/// The query is for no member.
fn report_not_queried(filters: &Filters, queried: &BTreeSet<String>) -> Result<(), Failure> {
    let not_queried = filters.member.iter().filter(|name| !queried.contains(*name));
    let names = not_queried.map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", ");
    if queried.is_empty() {
        let names = if names.is_empty() { names } else { format!(": {names}") };
        return Err(Failure::Failed(format!("no live member matches{names}")));
    }
    if !names.is_empty() && (!filters.meta.is_empty() || filters.service.is_some()) {
        failure::print_stderr(&format!(
            "not queried, because no live member of that name matches: {names}"
        ));
    }
    Ok(())
}

/// Prints a line of the response, whose JSON is `text`.
fn print_line(format: Format, line: &QueryLine, text: &str) -> Result<(), Failure> {
    match format {
        Format::Json => output::print_json_text(text),
        Format::Table => to_text(line).map_or(Ok(()), |line| output::print(&line)),
    }
}

/// Sends the query, and calls `on_line` with every line of the response, parsed and as text.
pub(crate) fn send(
    client: &Client,
    request: &QueryRequest,
    mut on_line: impl FnMut(&QueryLine, &str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let timeout = Duration::from_millis(request.timeout_ms.unwrap_or_default());
    let client = client.within(timeout + SUMMARY_TIME);
    for text in client.post_lines("/v1/query", request).map_err(event::with_payload_limit)? {
        let text = text?;
        // An empty line is a keep-alive.
        if text.is_empty() {
            continue;
        }
        let line = serde_json::from_str(&text).map_err(|error| {
            Failure::Failed(format!("not an answer of a swim agent: {error}: {text}"))
        })?;
        on_line(&line, &text)?;
        if matches!(line, QueryLine::Done { .. }) {
            return Ok(());
        }
    }
    Err(client.disconnected(&"it stopped"))
}

fn to_text(line: &QueryLine) -> Option<String> {
    Some(match line {
        QueryLine::Query { .. } => return None,
        QueryLine::Ack { from, after_ms } => {
            format!("ack       {}  ({after_ms} ms)", output::printable(from))
        }
        QueryLine::Answer { from, after_ms, payload } => {
            // Most commands end their output with a line feed.
            let payload = match payload.payload.as_deref().and_then(|it| it.strip_suffix('\n')) {
                Some(text) => output::printable(text).into_owned(),
                None => event::payload_text(payload),
            };
            let colon = if payload.is_empty() { "" } else { ": " };
            format!("answer    {}  ({after_ms} ms){colon}{payload}", output::printable(from))
        }
        QueryLine::Declined { from, after_ms, reason } => {
            let from = output::printable(from);
            format!("declined  {from}  ({after_ms} ms): {}", reason_text(reason))
        }
        QueryLine::Gone { from, after_ms, state } => {
            let from = output::printable(from);
            let state = output::printable(state);
            format!("gone      {from}  ({after_ms} ms): {state}, no answer is expected")
        }
        QueryLine::Done { acks, answers, declined, gone, missing, dropped, after_ms, .. } => {
            let (acks, answers) = (output::count(*acks, "ack"), output::count(*answers, "answer"));
            let mut text = format!("{acks}, {answers} in {after_ms} ms");
            if !declined.is_empty() {
                text.push_str(&format!("; {} declined", declined.len()));
            }
            for (name, state) in gone {
                let name = output::printable(name);
                text.push_str(&format!("; {name} is {}", output::printable(state)));
            }
            if !missing.is_empty() {
                text.push_str(&format!("; no answer from {}", output::names(missing)));
            }
            if *dropped > 0 {
                text.push_str(&format!("; {dropped} replies were lost: read faster"));
            }
            text
        }
    })
}

/// Describes the reason for which a member declined a query.
pub(super) fn reason_text(reason: &str) -> Cow<'_, str> {
    match reason {
        "none" => "no handler, or no output of the handler".into(),
        "busy" => "too many queries are waiting, or the member is leaving".into(),
        "failed" => "its handler failed".into(),
        "deploying" => "another deploy, or its command, still runs there".into(),
        "last_instance" => "it has the last healthy instance of the service".into(),
        other => output::printable(other),
    }
}
