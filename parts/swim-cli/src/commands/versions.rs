//! `swim versions`: asks each live member for its release and its timing.
//!
//! Each question is the payload of a ping query, for which no handler runs.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use serde::{Serialize, Serializer};
use serde_json::json;
use swim_admin::routes::info::{InfoBody, MissingBody};
use swim_admin::routes::members::MembersBody;
use swim_admin::routes::query::{QueryLine, QueryRequest};
use swim_admin::time::millis;
use swim_cluster::Options;
use swim_cluster::swim_node::internal::{Timing, VERSION_QUESTION};
use swim_util::duration;

use crate::client::{Client, Format};
use crate::commands::query;
use crate::output::failure::{Failure, print_stderr};
use crate::output::{self, length};

/// The first release that answers the question for its timing.
const TIMING_SINCE: [u64; 2] = [0, 13];

/// Ask all members which release they run. This needs the token with all rights.
///
/// If their timing profiles or their `tolerate_pause` differ, a further column shows these.
#[derive(clap::Args)]
pub struct Args {
    /// Time for answers, such as 500ms, 5s or 2m. If an answer is missing, all are asked again.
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
    /// Both are `None` if the timing is unknown.
    #[serde(serialize_with = "serialize_timing")]
    timing: Option<Timing>,
    timing_differs: Option<bool>,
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

    /// Returns true if an answer is missing that the member's release gives.
    fn is_incomplete(&self) -> bool {
        let knows_timing = numbers(self.version.as_deref()) >= TIMING_SINCE.map(Some).to_vec();
        self.version.is_none() || knows_timing && self.timing.is_none()
    }

    fn timing_text(&self) -> String {
        let Some(timing) = self.timing else { return "unknown".to_owned() };
        let profile = match profile(timing) {
            Some(name) => format!("profile {name}"),
            None => format!(
                "probe_interval {}, probe_timeout {}",
                duration::format(timing.probe_interval),
                duration::format(timing.probe_timeout)
            ),
        };
        let mark = if self.timing_differs == Some(true) { "differs: " } else { "" };
        format!("{mark}{profile}, tolerate_pause {}", duration::format(timing.tolerate_pause))
    }
}

/// Returns the name of the profile that has these probe times.
fn profile(timing: Timing) -> Option<&'static str> {
    let all = [("local", Options::local()), ("lan", Options::lan()), ("wan", Options::wan())];
    let times = (millis(timing.probe_interval), millis(timing.probe_timeout));
    let fits =
        |it: &Options| (it.gossip.base.probe_interval, it.gossip.base.probe_timeout) == times;
    all.iter().find(|(_, options)| fits(options)).map(|(name, _)| *name)
}

fn serialize_timing<S: Serializer>(timing: &Option<Timing>, to: S) -> Result<S::Ok, S::Error> {
    let object = |it: Timing| {
        json!({
            "profile": profile(it),
            "probe_interval_ms": millis(it.probe_interval),
            "probe_timeout_ms": millis(it.probe_timeout),
            "tolerate_pause_ms": millis(it.tolerate_pause),
        })
    };
    timing.map(object).serialize(to)
}

/// Marks the members that lack the most common timing. In a tie, no timing is the right one.
fn mark_differences(members: &mut [MemberVersion]) {
    let mut counts = BTreeMap::<Timing, usize>::new();
    for timing in members.iter().filter_map(|it| it.timing) {
        *counts.entry(timing).or_default() += 1;
    }
    let most = counts.values().copied().max();
    counts.retain(|_, count| Some(*count) == most);
    for member in members {
        member.timing_differs =
            member.timing.map(|it| counts.len() > 1 || !counts.contains_key(&it));
    }
}

type Versions = BTreeMap<String, MemberVersion>;

fn send(args: &Args, question: &str, mut on_line: impl FnMut(&QueryLine)) -> Result<(), Failure> {
    let request = QueryRequest {
        name: swim_cluster::Query::PING.to_owned(),
        payload: Some(question.to_owned()),
        timeout_ms: Some(millis(args.timeout)),
        ..QueryRequest::default()
    };
    query::send(&args.client, &request, |line, _| {
        on_line(line);
        Ok(())
    })
}

fn ask_versions(args: &Args, members: &mut Versions) -> Result<(), Failure> {
    send(args, VERSION_QUESTION, |line| match line {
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
    })
}

/// A member that does not know the question only acknowledges it, which ends the wait for it.
fn ask_timings(args: &Args) -> BTreeMap<String, Timing> {
    let mut timings = BTreeMap::new();
    // An error leaves timings unknown. The other question reports an agent that fails.
    let _ = send(args, Timing::QUESTION, |line| {
        if let QueryLine::Answer { from, payload, .. } = line
            && let Some(timing) = payload.payload.as_deref().and_then(Timing::decode)
        {
            timings.insert(from.clone(), timing);
        }
    });
    timings
}

/// Asks both questions at once, so that a silent member costs one timeout.
fn ask(args: &Args, members: &mut Versions) -> Result<(), Failure> {
    let timings = thread::scope(|scope| {
        let asking = thread::Builder::new().spawn_scoped(scope, || ask_timings(args));
        ask_versions(args, members)?;
        Ok::<_, Failure>(asking.ok().and_then(|it| it.join().ok()).unwrap_or_default())
    })?;
    for (name, timing) in timings {
        let member = members.entry(name).or_default();
        (member.timing, member.answered) = (Some(timing), true);
    }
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
    if members.values().any(MemberVersion::is_incomplete) {
        ask(args, &mut members)?;
    }
    let (down, further_missing) = down(&args.client)?;
    for name in down {
        members.entry(name).or_insert(MemberVersion { is_down: true, ..Default::default() });
    }
    let mut members =
        Vec::from_iter(members.into_iter().map(|(name, it)| MemberVersion { name, ..it }));
    mark_differences(&mut members);
    members.sort_by_cached_key(|it| (numbers(it.version.as_deref()), it.answered));
    if args.client.format == Format::Json {
        return output::print_json(&Output { members, further_missing });
    }
    let differing = members.iter().filter(|it| it.timing_differs == Some(true)).count();
    output::print(&length::fitting(|length| {
        if differing > 0 {
            let rows =
                members.iter().map(|it| [length.name(&it.name), it.text(), it.timing_text()]);
            return output::table(["NAME", "VERSION", "TIMING"], rows.collect());
        }
        let rows = members.iter().map(|it| [length.name(&it.name), it.text()]);
        output::table(["NAME", "VERSION"], rows.collect())
    }))?;
    let unknown = members.iter().filter(|it| it.version.is_some() && it.timing.is_none()).count();
    if differing > 0 {
        let members = output::count(differing, "member");
        print_stderr(&format!(
            "warning: the timing of {members} differs: give all agents the same profile and \
             tolerate_pause"
        ));
    } else if unknown > 0 {
        let members = output::count(unknown, "member");
        print_stderr(&format!(
            "the timing of {members} is unknown; releases from 0.13.0 on report it"
        ));
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn member(version: &str, pause: Option<u64>) -> MemberVersion {
        let [probe_interval, probe_timeout] = [1_000, 500].map(Duration::from_millis);
        let timing = pause.map(Duration::from_secs);
        let timing = timing.map(|it| Timing { probe_interval, probe_timeout, tolerate_pause: it });
        MemberVersion { version: Some(version.to_owned()), timing, ..MemberVersion::default() }
    }

    #[test]
    fn only_a_known_timing_can_differ() {
        let (same, other) = (Some(false), Some(true));
        for (pauses, expected) in [
            ([Some(5), Some(120), Some(5)], [same, other, same]),
            ([None, None, Some(120)], [None, None, same]),
            ([Some(5), Some(120), None], [other, other, None]),
        ] {
            let mut members = pauses.map(|pause| member("0.13.0", pause));
            mark_differences(&mut members);
            assert_eq!(members.map(|it| it.timing_differs), expected);
        }
    }

    #[test]
    fn older_release_is_not_asked_again() {
        let are_asked = ["0.12.0", "0.13.0", "1.0.0"].map(|it| member(it, None).is_incomplete());
        assert_eq!(are_asked, [false, true, true]);
    }
}
