//! Collects the log of a test.

use std::cell::RefCell;

thread_local! {
    /// The log lines of the test that runs on this thread, if it reads them.
    static LINES: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// Collects log lines with their fields. It is the subscriber of the whole process: one for a
/// single thread misses events that another thread was the first to reach.
pub(crate) struct Log;

impl Log {
    /// Starts to collect the lines of this thread.
    pub(crate) fn start() {
        // An error means that another test was faster.
        let _ = tracing::subscriber::set_global_default(Self);
        LINES.set(Some(Vec::new()));
    }

    pub(crate) fn lines() -> Vec<String> {
        LINES.with_borrow(|lines| lines.clone().expect("started"))
    }
}

/// Text of one log line.
struct Line(String);

impl tracing::field::Visit for Line {
    fn record_debug(&mut self, _: &tracing::field::Field, value: &dyn std::fmt::Debug) {
        self.0.push_str(&format!("{value:?} "));
    }
}

impl tracing::Subscriber for Log {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        metadata.level() <= &tracing::Level::INFO
    }

    fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::Id {
        tracing::Id::from_u64(1)
    }

    fn event(&self, event: &tracing::Event<'_>) {
        LINES.with_borrow_mut(|lines| {
            if let Some(lines) = lines {
                let mut line = Line(String::new());
                event.record(&mut line);
                lines.push(line.0);
            }
        });
    }

    fn record(&self, _: &tracing::Id, _: &tracing::span::Record<'_>) {}
    fn record_follows_from(&self, _: &tracing::Id, _: &tracing::Id) {}
    fn enter(&self, _: &tracing::Id) {}
    fn exit(&self, _: &tracing::Id) {}
}
