//! `swim query --batch`: queries the members in turn, and stops after the first batch that fails.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use serde_json::json;
use swim_admin::routes::query::QueryRequest;
use swim_cluster::internal::lock;

use super::outcome::{Outcome, Why};
use super::targets::{self, Targets};
use super::{Filters, Look, extend_for_steps, print_line, send, service};
use crate::client::{Client, Format};
use crate::commands::rollout::order::{Size, last_passing_warning, next_batch};
use crate::commands::rollout::signal::until_signal;
use crate::output;
use crate::output::failure::{Failure, print_stderr};

/// The state of a run. Each member is in one of its first three fields.
#[derive(Default)]
struct Progress {
    /// The members of the batches before the last one.
    succeeded: BTreeSet<String>,
    last_batch: Outcome,
    waiting: Targets,
    /// Whether the summary is printed. Nothing starts after that.
    is_over: bool,
}

/// Queries the members that the filters select, and prints the summary.
///
/// # Errors
/// No member matches, a member has not answered, or a signal has arrived.
pub(super) fn run(
    client: &Client,
    mut request: QueryRequest,
    filters: &Filters,
    size: Size,
) -> Result<(), Failure> {
    let waiting = Targets::find(client, filters)?;
    let drains = extend_for_steps(client, &mut request, filters.service.as_deref(), |it| {
        waiting.live.contains(it)
    })?;
    let size = size.of(waiting.live.len()).min(filters.max_names());
    let progress = Arc::new(Mutex::new(Progress { waiting, ..Progress::default() }));
    let (shared, own_client) = (Arc::clone(&progress), client.clone());
    let service = filters.service.clone();
    let work =
        move || send_batches(&own_client, request, service.as_deref(), drains, size, &shared);
    let result =
        until_signal("the run has stopped, and the handlers of its last batch may still run", work);
    let mut progress = lock(&progress);
    progress.is_over = true;
    match result.and(print_summary(client.format, &progress)) {
        // A closed pipe is no success here, because it stops the run.
        Err(error @ Failure::Output(_)) => Err(Failure::Failed(error.to_string())),
        result => result.and(progress.waiting.result(filters)),
    }
}

/// If the query `drains`, a host that becomes critical after its step stops the run too.
fn send_batches(
    client: &Client,
    mut request: QueryRequest,
    service: Option<&str>,
    drains: bool,
    size: usize,
    progress: &Mutex<Progress>,
) -> Result<(), Failure> {
    for number in 1.. {
        // A batch can take minutes, in which members and their health change.
        let skipped = lock(progress).waiting.skipped.clone();
        let departed = targets::departed(client, &skipped)?;
        let look = service.map(|name| service::look(client, name)).transpose()?;
        let Look { ranks, mut broken } = look.unwrap_or_default();
        {
            let mut progress = lock(progress);
            broken.retain(|name, _| drains && !departed.contains_key(name));
            progress.check_finished(broken)?;
            progress.waiting.follow(departed);
            request.nodes = next_batch(&progress.waiting.live, &ranks, size);
            if progress.is_over || request.nodes.is_empty() {
                break;
            }
            if client.format == Format::Table {
                let later = progress.waiting.live.len() - request.nodes.len();
                let (count, names) = (number + later.div_ceil(size), output::names(&request.nodes));
                output::print(&format!("batch {number} of {count}: {names}"))?;
            }
            if let Some(warning) = last_passing_warning(&request.nodes, &ranks).filter(|_| drains) {
                print_stderr(&warning);
            }
            progress.start_batch(&request.nodes);
        }
        send(client, &request, |line, text| {
            let mut progress = lock(progress);
            progress.last_batch.add(line);
            if progress.is_over { Ok(()) } else { print_line(client.format, line, text) }
        })?;
        let failed = lock(progress).last_batch.failed_handlers();
        let reasons = service::failures(client, &request.name, service.is_some(), &failed);
        let last_batch = &mut lock(progress).last_batch;
        last_batch.explain(reasons);
        last_batch.result()?;
    }
    Ok(())
}

impl Progress {
    /// # Errors
    /// Some of the `broken` members have succeeded before. They count as failed from now on.
    fn check_finished(&mut self, broken: BTreeMap<String, String>) -> Result<(), Failure> {
        for (name, why) in broken {
            if self.succeeded.remove(&name) || self.last_batch.answered.remove(&name) {
                let why = Why::DeployFailed(format!("after its step, {why}"));
                self.last_batch.unanswered.insert(name, why);
            }
        }
        self.last_batch.result()
    }

    fn start_batch(&mut self, names: &[String]) {
        self.succeeded.append(&mut self.last_batch.answered);
        self.last_batch = Outcome::new(names);
        self.waiting.live.retain(|name| !self.last_batch.unanswered.contains_key(name));
    }
}

fn print_summary(format: Format, progress: &Progress) -> Result<(), Failure> {
    let Progress { succeeded, last_batch, waiting, .. } = progress;
    let succeeded = Vec::from_iter(succeeded.union(&last_batch.answered));
    let failed = Vec::from_iter(last_batch.unanswered.keys());
    let not_started = Vec::from_iter(&waiting.live);
    if format == Format::Json {
        let reasons = last_batch.unanswered.iter().map(|(name, why)| (name, why.as_str()));
        let details = last_batch.unanswered.iter().map(|(name, why)| (name, why.to_string()));
        return output::print_json(&json!({
            "type": "summary", "succeeded": succeeded, "failed": failed,
            "not_started": not_started, "skipped": Vec::from_iter(waiting.skipped.keys()),
            "reasons": BTreeMap::from_iter(reasons), "details": BTreeMap::from_iter(details),
        }));
    }
    let lists = [("succeeded", succeeded), ("failed", failed), ("not started", not_started)];
    for (label, names) in lists {
        let names = if names.is_empty() { "-".to_owned() } else { output::names(names) };
        output::print(&format!("{label:<13}{names}"))?;
    }
    if !waiting.skipped.is_empty() {
        output::print(&format!("{:<13}{}", "skipped", waiting.skipped_text()))?;
    }
    Ok(())
}
