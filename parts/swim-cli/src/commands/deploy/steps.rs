//! Sends the order to one batch, and follows the records of its hosts until their steps end.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::json;
use swim_admin::time::millis;
use swim_catalog::internal::deploy::{DeployAction, DeployRecord, Outcome, Phase, Step};

use super::progress::State;
use super::{DEFAULT_WATCH, Run, orders};
use crate::client::Format;
use crate::commands::rollout::members;
use crate::commands::rollout::records::{Scope, records};
use crate::output::failure::{Failure, print_stderr};
use crate::output::{self, printable};

const POLL: Duration = Duration::from_millis(250);
/// Time beyond the limit of a phase in which the next one must show. It covers a disk that hangs,
/// and a lost announcement of the keys.
const GRACE: Duration = Duration::from_secs(30);
/// No phase takes longer, whatever a host claims.
const MAX_LIMIT: Duration = Duration::from_secs(25 * 3_600);

/// Returns the time by which a step that is new now must have changed.
pub(super) fn deadline(now: Instant, step: &Step) -> Instant {
    now + Duration::from_millis(step.limit_ms).min(MAX_LIMIT) + GRACE
}

/// A host whose step has not ended.
struct Followed {
    has_accepted: bool,
    /// The last step of this run in its record.
    step: Option<Step>,
    deadline: Instant,
}

/// Returns the end of a host's step, if its record shows one. `has_seen_step` is true if an earlier
/// record had the step.
fn end_in(record: &DeployRecord, number: u64, version: &str, has_seen_step: bool) -> Option<State> {
    if let Some(step) = record.step.as_ref().filter(|it| it.run == Some(number)) {
        let Phase::Refused(why) = &step.phase else { return None };
        return Some(State::Refused(printable(why).into_owned()));
    }
    let is_own = record.run == number && record.version() == Some(version);
    Some(match record.update.as_ref().map(|it| &it.outcome) {
        Some(Outcome::Ok | Outcome::Recorded) if is_own => State::Done,
        Some(Outcome::Failed(it)) if is_own => State::Failed(printable(&it.text()).into_owned()),
        _ if record.run >= number => State::Failed("another deploy has taken over".to_owned()),
        _ if has_seen_step => State::Failed("its agent has restarted during the step".to_owned()),
        _ => return None,
    })
}

/// Takes the step on each host of a batch, and notes the results.
pub(super) fn take(run: &Run<'_>, batch: &[String]) -> Result<(), Failure> {
    let (args, begun) = (run.args, Instant::now());
    let number = {
        let mut progress = run.progress();
        if progress.is_over {
            return Err(Failure::Failed("the run has stopped".to_owned()));
        }
        batch.iter().for_each(|name| progress.set(name, State::Running));
        progress.number
    };
    let action = match args.options.watch.unwrap_or(DEFAULT_WATCH) {
        _ if args.options.record_only => DeployAction::Record,
        watch => DeployAction::Step { watch_ms: millis(watch) },
    };
    let mut answers = orders::send(args, number, action, batch, orders::ANSWER_TIME)?;
    let mut followed = BTreeMap::new();
    for name in batch {
        match answers.remove(name) {
            Some(Err(why)) => end(run, name, State::Refused(why), begun)?,
            // Only the answer may be lost.
            answer => {
                let (has_accepted, deadline) = (answer.is_some(), Instant::now() + GRACE);
                followed.insert(name, Followed { has_accepted, step: None, deadline });
            }
        }
    }
    while let Some(first) = followed.keys().next() {
        let member = (followed.len() == 1).then_some(first.as_str());
        let all = records(&args.client, Scope { service: Some(&args.service), member })?;
        let all = BTreeMap::from_iter(all.into_iter().map(|it| (it.member, it.value)));
        let departed = members::departed(&args.client)?;
        for (name, mut host) in std::mem::take(&mut followed) {
            let (record, has_seen_step) = (all.get(name), host.step.is_some());
            let step = record.and_then(DeployRecord::running_step);
            if let Some(step) =
                step.filter(|it| it.run == Some(number) && host.step.as_ref() != Some(it))
            {
                (host.step, host.deadline) = (Some(step.clone()), deadline(Instant::now(), step));
                show_phase(run, name, step)?;
            }
            let state = record.and_then(|it| end_in(it, number, &args.version, has_seen_step));
            match state.or_else(|| host.end_without_result(departed.get(name))) {
                Some(state) => end(run, name, state, begun)?,
                None => drop(followed.insert(name, host)),
            }
        }
        if !followed.is_empty() {
            sleep(POLL);
        }
    }
    Ok(())
}

impl Followed {
    fn end_without_result(&self, departure: Option<&String>) -> Option<State> {
        let has_begun = self.has_accepted || self.step.is_some();
        let why = match departure {
            Some(state) if !has_begun => return Some(State::Absent(state.clone())),
            Some(state) => format!("it is listed as {}", printable(state)),
            None if Instant::now() < self.deadline => return None,
            None if has_begun => "its record does not arrive".to_owned(),
            None => "it does not reply".to_owned(),
        };
        Some(State::Failed(format!("result unknown, because {why}")))
    }
}

/// Returns the last version that has worked, as `swim deploys` has it, and a failed one since.
fn former_text(record: &DeployRecord) -> String {
    let working = record.working_version().unwrap_or("unknown");
    match record.version().filter(|_| !record.has_worked()) {
        Some(failed) => format!("{working} ({failed} failed)"),
        None => working.to_owned(),
    }
}

/// Returns the start of a host's line, such as `web-1  v41 -> v42`.
fn title(run: &Run<'_>, name: &str) -> String {
    let progress = run.progress();
    let width = progress.hosts.keys().map(|it| printable(it).chars().count()).max().unwrap_or(0);
    let former = progress.hosts.get(name).map(|it| former_text(&it.former)).unwrap_or_default();
    format!("{:<width$}  {} -> {}", printable(name), printable(&former), run.args.version)
}

fn show_phase(
    run: &Run<'_>,
    name: &str,
    Step { phase, limit_ms, .. }: &Step,
) -> Result<(), Failure> {
    let text = match phase {
        _ if run.progress().is_over => return Ok(()),
        Phase::Draining => {
            format!("out of service, waiting {} s for its clients", limit_ms / 1_000)
        }
        Phase::Updating => "running the command and the checks".to_owned(),
        Phase::Watching => "back in service, and watched".to_owned(),
        Phase::Announced | Phase::Refused(_) => return Ok(()),
    };
    match run.args.client.format {
        Format::Json => {
            output::print_json(&json!({"type": "step", "member": name, "phase": phase}))?;
        }
        Format::Table => print_stderr(&format!("{}  {text}", title(run, name))),
    }
    Ok(())
}

/// Notes the end of a step, and prints it.
fn end(run: &Run<'_>, name: &str, state: State, begun: Instant) -> Result<(), Failure> {
    run.progress().set(name, state.clone());
    let time = begun.elapsed();
    let (result, text) = match state {
        _ if run.progress().is_over => return Ok(()),
        State::Failed(why) => ("failed", why),
        State::Refused(why) => ("unchanged", format!("unchanged: {why}")),
        State::Done if run.args.options.record_only => ("recorded", "recorded".to_owned()),
        State::Done => ("ok", format!("ok in {} s", time.as_secs())),
        _ => return Ok(()),
    };
    if run.args.client.format == Format::Table {
        return output::print(&format!("{}  {text}", title(run, name)));
    }
    let before = run
        .progress()
        .hosts
        .get(name)
        .and_then(|it| it.former.working_version().map(str::to_owned));
    output::print_json(&json!({
        "type": "result", "member": name, "before": before, "version": run.args.version,
        "result": result, "details": text, "after_ms": millis(time),
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn failed_version_is_not_the_former_one() {
        for (outcome, expected) in
            [(json!("ok"), "v5"), (json!({"failed": {"why": "x"}}), "v1 (v5 failed)")]
        {
            let update =
                json!({"version": "v5", "before": "v1", "at": 0, "by": "", "outcome": outcome});
            let record = serde_json::from_value(json!({"update": update})).unwrap();
            assert_eq!(former_text(&record), expected);
        }
        assert_eq!(former_text(&DeployRecord::default()), "unknown");
    }

    #[test]
    fn only_the_own_run_ends_a_step_well() {
        let update = |version, outcome: Value| json!({"version": version, "at": 0, "by": "", "outcome": outcome});
        let step = |run, phase: Value| json!({"run": run, "phase": phase, "limit_ms": 0});
        let (ok, failed) =
            (update("v2", json!("ok")), update("v2", json!({"failed": {"why": "x"}})));
        let taken_over = Some(State::Failed("another deploy has taken over".to_owned()));
        for (record, expected) in [
            (json!({"run": 4, "update": ok}), None),
            (json!({"run": 5, "update": ok}), Some(State::Done)),
            (json!({"run": 5, "update": failed}), Some(State::Failed("x".to_owned()))),
            (json!({"run": 5, "update": update("v3", json!("ok"))}), taken_over.clone()),
            (json!({"run": 6, "update": ok}), taken_over),
            (json!({"run": 4, "update": failed, "step": step(5, json!("draining"))}), None),
            (json!({"step": step(4, json!({"refused": "x"}))}), None),
            (json!({"step": step(5, json!({"refused": "x"}))}), Some(State::Refused("x".into()))),
        ] {
            let decoded = DeployRecord::decode(record.to_string().as_bytes()).unwrap();
            assert_eq!(end_in(&decoded, 5, "v2", false), expected, "{record}");
        }
        assert!(matches!(end_in(&DeployRecord::default(), 5, "v2", true), Some(State::Failed(_))));
    }
}
