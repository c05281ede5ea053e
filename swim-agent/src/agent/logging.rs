//! Writes the log to standard error. Only the program installs a subscriber, never the library.
//!
//! A separate thread writes it. Standard error may be a stopped terminal or a pipe that nobody
//! reads. An agent that waited for it would miss its probes.

use std::fmt;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use anstream::{AutoStream, ColorChoice};
use serde_json::{Map, Value};
use swim_admin::flags;
use swim_cli::output::journal::{self, Priority};
use swim_cli::output::log_line::LogLine;
use swim_cli::output::with_marks;
use swim_cluster::diagnostics::Shortage;
use swim_cluster::internal::ShortageLog;
use swim_config::settings::{LogFormat, LogLevel};
use swim_handlers::stderr::TARGET as HANDLER_OUTPUT;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::{JsonFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields, MakeWriter};
use tracing_subscriber::prelude::*;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::{Registry, reload};

use crate::agent::text_fields::{SETTING, TextFields};

/// Bytes of lines that may wait for standard error. Further lines are dropped and counted. The
/// output of handlers has a second quota of this size, so that it displaces no other line.
const QUOTA: usize = 2 << 20;
/// Shortest pause between two warnings of lost lines while other lines wait.
const LOSS_INTERVAL: Duration = Duration::from_secs(10);
/// Time limit for the last lines when the agent ends.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval at which [`Log::finish`] checks whether the last lines have been written.
const FLUSH_INTERVAL: Duration = Duration::from_millis(2);

/// Queues lines for standard error, and never blocks.
#[derive(Clone)]
pub(crate) struct Log {
    lines: Sender<(Source, Vec<u8>)>,
    counts: Arc<LineCounts>,
    level: reload::Handle<Targets, Registry>,
}

#[derive(Clone, Copy, PartialEq)]
enum Source {
    Agent,
    Handler,
}

#[derive(Default)]
struct LineCounts {
    /// Bytes that wait, for each [`Source`].
    waiting: [AtomicUsize; 2],
    lost: AtomicU64,
    /// Set when the agent ends, and the time suffices only for its own last lines.
    skips_handlers: AtomicBool,
}

impl LineCounts {
    fn is_empty(&self) -> bool {
        self.waiting.iter().all(|bytes| bytes.load(SeqCst) == 0)
    }
}

/// Starts logging to standard error.
///
/// # Errors
/// The system cannot start another thread.
pub(crate) fn start(level: LogLevel, format: LogFormat) -> io::Result<Log> {
    // The first line may be about a lack of file descriptors, and this needs one.
    journal::is_connected();
    let (lines, queue) = channel();
    let counts = Arc::new(LineCounts::default());
    let (filter, level) = reload::Layer::new(targets(level));
    let log = Log { lines, counts: Arc::clone(&counts), level };
    thread::Builder::new().name("log".to_owned()).spawn(move || write_lines(queue, &counts))?;
    let layer = tracing_subscriber::fmt::layer()
        .with_writer(log.clone())
        // `NO_COLOR` switches the colours off.
        .with_ansi(AutoStream::choice(&io::stderr()) != ColorChoice::Never)
        // The subscriber would write its own errors directly to standard error, which may block.
        .log_internal_errors(false);
    let layer = match format {
        LogFormat::Text => layer.fmt_fields(TextFields).boxed(),
        LogFormat::Json => layer.event_format(JsonLines).fmt_fields(JsonFields::new()).boxed(),
    };
    // A filter of the layer alone would look up the span each time that a task is polled.
    tracing_subscriber::registry().with(filter).with(layer).init();
    Ok(log)
}

/// Formats events as JSON. The format of `tracing_subscriber` repeats keys, because a span has a
/// name and can have a field `name`. Elasticsearch rejects such lines.
struct JsonLines;

impl<S, N> FormatEvent<S, N> for JsonLines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut text = String::new();
        JsonFields::new().format_fields(Writer::new(&mut text), event)?;
        let mut spans = Vec::new();
        for span in context.event_scope().into_iter().flat_map(|scope| scope.from_root()) {
            let extensions = span.extensions();
            let text = extensions.get::<FormattedFields<N>>().map_or("{}", |fields| &fields.fields);
            let mut fields = parse_fields(text);
            // The span of a node has the node's name as its field `name`.
            if let Some(name) = fields.insert("name".to_owned(), span.name().into()) {
                fields.insert("node".to_owned(), name);
            }
            spans.push(fields);
        }
        let (level, target) = (event.metadata().level().as_str(), event.metadata().target());
        writeln!(writer, "{}", LogLine::new(level, target, parse_fields(&text), spans).to_json())
    }
}

/// Parses fields that are formatted as a JSON object.
fn parse_fields(text: &str) -> Map<String, Value> {
    let mut fields: Map<String, Value> = serde_json::from_str(text).unwrap_or_default();
    let setting = fields.remove(SETTING);
    if let Some(Value::String(message)) = fields.get_mut("message") {
        *message = with_marks(message).into_owned();
        message.push_str(&flags::hint(setting.as_ref().and_then(Value::as_str)));
    }
    fields
}

/// Writes lines, and logs how many were dropped.
fn write_lines(lines: Receiver<(Source, Vec<u8>)>, counts: &LineCounts) {
    let mut last_warning = Instant::now();
    for (source, line) in lines {
        if source == Source::Agent || !counts.skips_handlers.load(SeqCst) {
            // The agent keeps running if nobody reads the log.
            let _ = io::stderr().write_all(&line);
        }
        counts.waiting[source as usize].fetch_sub(line.len(), SeqCst);
        // A warning after each line of a flood would use up the agent's quota.
        let is_due = counts.is_empty() || last_warning.elapsed() >= LOSS_INTERVAL;
        if is_due && let lost @ 1.. = counts.lost.swap(0, SeqCst) {
            last_warning = Instant::now();
            tracing::warn!(lost, "log lines were lost: standard error is too slow");
        }
    }
}

impl Log {
    /// Changes the level while the agent runs.
    pub(crate) fn set_level(&self, level: LogLevel) {
        // This fails only when logging has ended.
        let _ = self.level.modify(|filter| *filter = targets(level));
    }

    /// Waits for the last lines, with a time limit.
    pub(crate) fn finish(&self) {
        let start = Instant::now();
        while !self.counts.is_empty() && start.elapsed() < FLUSH_TIMEOUT {
            thread::sleep(FLUSH_INTERVAL);
            self.counts.skips_handlers.store(start.elapsed() > FLUSH_TIMEOUT / 4, SeqCst);
        }
    }
}

impl<'a> MakeWriter<'a> for Log {
    type Writer = LineWriter<'a>;

    fn make_writer(&'a self) -> LineWriter<'a> {
        LineWriter(self, Source::Agent, Priority::Info)
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> LineWriter<'a> {
        let is_output = event.target() == HANDLER_OUTPUT;
        let priority = match *event.level() {
            Level::ERROR => Priority::Error,
            Level::WARN => Priority::Warning,
            Level::INFO => Priority::Info,
            _ => Priority::Debug,
        };
        LineWriter(self, if is_output { Source::Handler } else { Source::Agent }, priority)
    }
}

/// Expects one line per call, which is how the subscriber writes.
pub(crate) struct LineWriter<'a>(&'a Log, Source, Priority);

impl Write for LineWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Self(Log { lines, counts, .. }, source, priority) = *self;
        let text = String::from_utf8_lossy(bytes);
        let line = priority.mark(&text);
        let waiting = &counts.waiting[source as usize];
        let is_full = waiting.fetch_add(line.len(), SeqCst) >= QUOTA;
        if is_full || lines.send((source, line.as_bytes().to_vec())).is_err() {
            waiting.fetch_sub(line.len(), SeqCst);
            counts.lost.fetch_add(1, SeqCst);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The DNS resolver describes each packet in many lines, which only `trace` shows. The output of
/// handlers has no known severity, so each level but `off` shows it.
fn targets(level: LogLevel) -> Targets {
    let resolver = if level == LogLevel::Debug { LogLevel::Info } else { level };
    let all = Targets::new().with_default(LevelFilter::from(level));
    let output = if level == LogLevel::Off { level } else { LogLevel::Info };
    all.with_target("hickory", resolver).with_target(HANDLER_OUTPUT, output)
}

/// Logs Tokio's panic about a thread that it cannot start as the shortage that it is. The callers
/// catch that panic, and go on without the thread.
pub(crate) fn report_missing_threads(shortages: ShortageLog) {
    let print_panic = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match panic.payload().downcast_ref::<String>() {
        Some(message) if message.starts_with("OS can't spawn worker thread") => {
            shortages.note(Shortage::Threads);
        }
        _ => print_panic(panic),
    }));
}
