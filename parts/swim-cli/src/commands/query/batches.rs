//! `swim query --batch`: queries the members in turn, and stops after the first batch that fails.
//!
//! A thread sends the queries, so that a signal ends the command at once and with its summary.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use serde_json::json;
use swim_admin::routes::members::MembersBody;
use swim_admin::routes::query::QueryRequest;
use swim_cluster::swim_core::UserQuery;
use tokio::sync::oneshot;

use super::outcome::Outcome;
use super::{print_line, report_not_queried, send};
use crate::client::{Client, Format};
use crate::output;
use crate::output::failure::{Failure, cannot};
use crate::output::trouble::warn_of_awaited;
use crate::signals::Signals;

/// The value of `--batch`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Size {
    Members(usize),
    Percent(usize),
}

impl Size {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        match (text.parse(), text.strip_suffix('%').map(str::parse)) {
            (Ok(count @ 1..), _) => Ok(Self::Members(count)),
            (_, Some(Ok(percent @ 1..=100))) => Ok(Self::Percent(percent)),
            _ => Err("expected a number from 1, or a share from 1% to 100%".to_owned()),
        }
    }

    /// A share is rounded down, because it limits the members that are out of service at once.
    fn of(self, members: usize) -> usize {
        match self {
            Self::Members(count) => count,
            Self::Percent(percent) => (members * percent / 100).max(1),
        }
    }
}

/// The state of a run. Each member is in one of its three lists.
#[derive(Default)]
struct Progress {
    /// The members of the batches before the last one.
    succeeded: BTreeSet<String>,
    last_batch: Outcome,
    not_started: BTreeSet<String>,
    /// Whether the summary is printed. Nothing starts after that.
    is_over: bool,
}

/// Queries the members that `request` selects, and prints the summary.
///
/// # Errors
/// No member matches, a member has not answered, or a signal has arrived.
pub(super) fn run(client: &Client, request: QueryRequest, size: Size) -> Result<(), Failure> {
    let not_started = addressed_members(client, &request)?;
    let most = UserQuery::MAX_FILTERS.saturating_sub(request.meta.len()).max(1);
    let size = size.of(not_started.len()).min(most);
    let progress = Arc::new(Mutex::new(Progress { not_started, ..Progress::default() }));
    let (shared, own_client) = (Arc::clone(&progress), client.clone());
    let result = until_signal(move || send_batches(&own_client, request, size, &shared));
    let mut progress = lock(&progress);
    progress.is_over = true;
    match result.and(print_summary(client.format, &progress)) {
        // A closed pipe is no success here, because it stops the run.
        Err(error @ Failure::Output(_)) => Err(Failure::Failed(error.to_string())),
        result => result,
    }
}

fn addressed_members(client: &Client, request: &QueryRequest) -> Result<BTreeSet<String>, Failure> {
    // An agent that has not joined lists only itself.
    client.get("/readyz", &[])?;
    let mut names = BTreeSet::from_iter(request.nodes.iter().cloned());
    if names.is_empty() || !request.meta.is_empty() {
        let filters = Vec::from_iter(request.meta.iter().map(|meta| ("meta", meta.clone())));
        let body: MembersBody = client.get("/v1/members", &filters)?.parse()?;
        warn_of_awaited(&body.awaited_members);
        let live = body.members.into_iter().filter(|it| matches!(&*it.state, "alive" | "suspect"));
        names =
            live.map(|it| it.name).filter(|it| names.is_empty() || names.contains(it)).collect();
    }
    report_not_queried(request, &names)?;
    Ok(names)
}

/// Runs `work` on another thread, and waits for its end or for a signal.
fn until_signal(
    work: impl FnOnce() -> Result<(), Failure> + Send + 'static,
) -> Result<(), Failure> {
    let failed = cannot("start the batches");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(failed)?.block_on(async {
        let mut signals = Signals::new().map_err(failed)?;
        let (sender, result) = oneshot::channel();
        thread::Builder::new().spawn(move || drop(sender.send(work()))).map_err(failed)?;
        tokio::select! {
            result = result => result.map_err(cannot("finish the batches"))?,
            signal = signals.next() => Err(Failure::Failed(format!(
                "{signal}: the run has stopped, and the handlers of its last batch may still run"
            ))),
        }
    })
}

fn send_batches(
    client: &Client,
    mut request: QueryRequest,
    size: usize,
    progress: &Mutex<Progress>,
) -> Result<(), Failure> {
    let count = lock(progress).not_started.len().div_ceil(size);
    for number in 1..=count {
        {
            let mut progress = lock(progress);
            if progress.is_over {
                break;
            }
            request.nodes = progress.not_started.iter().take(size).cloned().collect();
            if client.format == Format::Table {
                let names = output::names(&request.nodes);
                output::print(&format!("batch {number} of {count}: {names}"))?;
            }
            progress.start_batch(&request.nodes);
        }
        send(client, &request, |line, text| {
            let mut progress = lock(progress);
            progress.last_batch.add(line);
            if progress.is_over { Ok(()) } else { print_line(client.format, line, text) }
        })?;
        lock(progress).last_batch.result()?;
    }
    Ok(())
}

impl Progress {
    fn start_batch(&mut self, names: &[String]) {
        self.succeeded.append(&mut self.last_batch.answered);
        self.last_batch = Outcome::new(names);
        self.not_started.retain(|name| !self.last_batch.unanswered.contains_key(name));
    }
}

fn lock(progress: &Mutex<Progress>) -> MutexGuard<'_, Progress> {
    progress.lock().unwrap_or_else(PoisonError::into_inner)
}

fn print_summary(format: Format, progress: &Progress) -> Result<(), Failure> {
    let Progress { succeeded, last_batch, not_started, .. } = progress;
    let succeeded = Vec::from_iter(succeeded.union(&last_batch.answered));
    let failed = Vec::from_iter(last_batch.unanswered.keys());
    if format == Format::Json {
        let reasons = last_batch.unanswered.iter().map(|(name, why)| (name, why.as_str()));
        return output::print_json(&json!({
            "type": "summary", "succeeded": succeeded, "failed": failed,
            "not_started": not_started, "reasons": BTreeMap::from_iter(reasons),
        }));
    }
    let not_started = Vec::from_iter(not_started);
    let lists = [("succeeded", succeeded), ("failed", failed), ("not started", not_started)];
    for (label, names) in lists {
        let names = if names.is_empty() { "-".to_owned() } else { output::names(names) };
        output::print(&format!("{label:<13}{names}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::Size;

    #[test]
    fn share_is_rounded_down_to_at_least_one() {
        let sizes = ["4", "1%", "25%", "50%", "100%"].map(|it| Size::parse(it).unwrap().of(7));
        assert_eq!(sizes, [4, 1, 1, 3, 7]);
        for text in ["", "0", "-1", "%", "0%", "101%", "2.5%", "5%%"] {
            assert!(Size::parse(text).is_err(), "{text}");
        }
    }
}
