//! `swim versions`: asks each live member for its release.
//!
//! The question is the payload of the ping query, for which no handler runs.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use swim_admin::routes::info::{InfoBody, MissingBody};
use swim_admin::routes::members::MembersBody;
use swim_admin::routes::query::{QueryLine, QueryRequest};
use swim_admin::time::millis;
use swim_cluster::swim_node::internal::VERSION_QUESTION;
use swim_util::duration;

use crate::client::{Client, Format};
use crate::commands::query;
use crate::output::failure::{Failure, print_stderr};
use crate::output::{self, length};

/// Ask all members which release they run. This needs the token with all rights.
#[derive(clap::Args)]
pub struct Args {
    /// Time for answers, such as 500ms, 5s or 2m. If a member reports no version, all are asked
    /// again.
    #[arg(long, default_value = "5s", value_name = "TIME", value_parser = duration::parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    client: Client,
}

/// The output as JSON.
#[derive(Serialize)]
struct Output {
    members: Vec<MemberVersion>,
    /// The number of missing members that the list lacks.
    further_missing: usize,
}

/// One line of the output.
#[derive(Default, Serialize)]
struct MemberVersion {
    name: String,
    /// `None` if no answer has arrived.
    version: Option<String>,
    answered: bool,
    /// Whether the member is dead or missing, and so was not asked.
    is_down: bool,
}

impl MemberVersion {
    fn text(&self) -> String {
        match &self.version {
            Some(version) => output::shortened(version),
            None if self.answered => "unknown: only its ack has arrived".to_owned(),
            None if self.is_down => "unknown: dead or missing".to_owned(),
            None => "unknown: no answer".to_owned(),
        }
    }
}

type Versions = BTreeMap<String, MemberVersion>;

fn ask(args: &Args, members: &mut Versions) -> Result<(), Failure> {
    let request = QueryRequest {
        name: swim_cluster::Query::PING.to_owned(),
        payload: Some(VERSION_QUESTION.to_owned()),
        timeout_ms: Some(millis(args.timeout)),
        ..QueryRequest::default()
    };
    query::send(&args.client, &request, |line, _| {
        match line {
            QueryLine::Query { expected, .. } => {
                for name in expected {
                    members.entry(name.clone()).or_default();
                }
            }
            QueryLine::Ack { from, .. } => members.entry(from.clone()).or_default().answered = true,
            QueryLine::Answer { from, payload, .. } => {
                let member = members.entry(from.clone()).or_default();
                (member.version, member.answered) = (payload.payload.clone(), true);
            }
            _ => {}
        }
        Ok(())
    })?;
    Ok(())
}

/// Returns the dead and the missing members, which may return with any release. The number is that
/// of the further missing members, which the agent does not name.
fn down(client: &Client) -> Result<(Vec<String>, usize), Failure> {
    let listed: MembersBody = client.get("/v1/members", &[])?.parse()?;
    let info: InfoBody = client.get("/v1/info", &[])?.parse()?;
    let dead = listed.members.into_iter().filter(|it| it.state == "dead").map(|it| it.name);
    let MissingBody { count, names } = info.members_missing;
    let unnamed = count.saturating_sub(names.len());
    Ok((dead.chain(names).collect(), unnamed))
}

/// Lists the members without a version first.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let mut members = Versions::new();
    ask(args, &mut members)?;
    if members.values().any(|member| member.version.is_none()) {
        ask(args, &mut members)?;
    }
    let (down, further_missing) = down(&args.client)?;
    for name in down {
        members.entry(name).or_insert(MemberVersion { is_down: true, ..Default::default() });
    }
    let mut members =
        Vec::from_iter(members.into_iter().map(|(name, it)| MemberVersion { name, ..it }));
    members.sort_by_cached_key(|it| (numbers(it.version.as_deref()), it.answered));
    if args.client.format == Format::Json {
        return output::print_json(&Output { members, further_missing });
    }
    output::print(&length::fitting(|length| {
        let rows = members.iter().map(|it| [length.name(&it.name), it.text()]);
        output::table(["NAME", "VERSION"], rows.collect())
    }))?;
    if further_missing > 0 {
        let members = output::count(further_missing, "further missing member");
        print_stderr(&format!("warning: the list lacks {members}, of unknown release"));
    }
    Ok(())
}

/// Returns the parts of a version, so that 0.10.0 comes after 0.9.0.
fn numbers(version: Option<&str>) -> Vec<Option<u64>> {
    version.into_iter().flat_map(|it| it.split('.')).map(|part| part.parse().ok()).collect()
}
