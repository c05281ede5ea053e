//! Operators filter the log by target, so a line keeps the target of the release that has added it.

use std::cell::RefCell;
use std::fs;

use swim_catalog::{Check, Service};
use tracing::span::{Attributes, Record};
use tracing::{Event, Id, Level, Metadata, Subscriber};

use crate::storage::{directory, start};
use crate::support::{SECOND, until};

thread_local! {
    static TARGETS: RefCell<Vec<&'static str>> = const { RefCell::new(Vec::new()) };
}

/// Collects the targets of each thread's warnings. It is the subscriber of the whole process: one
/// for a single thread misses events that another thread was the first to reach.
struct Warnings;

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        TARGETS.with_borrow_mut(|targets| targets.push(event.metadata().target()));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[tokio::test(start_paused = true)]
async fn troubles_of_files_keep_their_log_targets() {
    tracing::subscriber::set_global_default(Warnings).unwrap();
    let directory = directory("log-targets");
    // A directory in place of a file stops even root.
    for obstacle in ["dead-instances.jsonl", ".reports.jsonl.new"] {
        fs::create_dir(directory.join(obstacle)).unwrap();
    }
    let (catalog, mut worker) = (start(&directory).await, Service::new("worker", 1));
    worker.checks.push(Check::ttl(600 * SECOND));
    catalog.register(worker).await.unwrap();
    catalog.report("worker", Ok(String::new())).unwrap();
    for target in ["swim_catalog::view::dead_file", "swim_catalog::storage::reports"] {
        until(|| TARGETS.with_borrow(|targets| targets.contains(&target))).await;
    }
}
