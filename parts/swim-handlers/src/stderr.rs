//! Turns each line of a command's standard error into one log entry.
//!
//! A command may print the payload of an event, so its output is text of other members. Each
//! command has its own pipe. A shared one would mix the lines of commands that run side by side.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use swim_cluster::swim_transport::internal::boxed;
use tokio::io::AsyncReadExt as _;
use tokio::process::ChildStderr;
use tokio::sync::Semaphore;
use tokio::task;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use crate::shell;

/// The target of the log entries with output.
pub const TARGET: &str = module_path!();
/// Maximum number of pipes that are read for background processes of commands that have ended.
pub(crate) const MAX_BACKGROUND: usize = 32;
/// Bytes of a line that are logged.
const MAX_LINE: usize = 8_192;
/// Maximum number of lines of one handler in each [`PERIOD`]. This is half of journald's default
/// limit, above which journald would drop the agent's own lines too.
const MAX_LINES: u64 = 5_000;
const PERIOD: Duration = Duration::from_secs(30);
/// Number of reads after the end of a command, which is more than a full pipe takes.
const LAST_READS: usize = 16;
/// Time limit for each of these reads, because a background process can hold the pipe open.
const LAST_READ_TIMEOUT: Duration = Duration::from_millis(25);

/// The limits that the commands of one handler share.
#[derive(Clone)]
pub(crate) struct Quota {
    /// The start of the current period, and its number of logged lines.
    lines: Arc<Mutex<(Instant, u64)>>,
    /// A permit for each pipe that is read for background processes. All handlers share them.
    background: Arc<Semaphore>,
}

impl Quota {
    pub(crate) fn new(background: &Arc<Semaphore>) -> Self {
        Self {
            lines: Arc::new(Mutex::new((Instant::now(), 0))),
            background: Arc::clone(background),
        }
    }

    /// Counts a line. Returns false if it must be dropped.
    fn take_line(&self) -> bool {
        let (start, count) = &mut *self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        if start.elapsed() >= PERIOD {
            (*start, *count) = (Instant::now(), 0);
        }
        *count += 1;
        *count <= MAX_LINES
    }
}

/// The standard error of one command. Output is discarded once this is dropped.
pub(crate) struct Stderr {
    /// `None` after the end of the output.
    pipe: Option<ChildStderr>,
    handler: String,
    event: &'static str,
    line: Vec<u8>,
    /// Whether the beginning of the current line is logged already.
    is_cut: bool,
    quota: Quota,
    /// Number of dropped lines that are not reported yet.
    dropped: u64,
}

impl Stderr {
    pub(crate) fn new(
        pipe: Option<ChildStderr>,
        handler: &str,
        event: &'static str,
        quota: Quota,
    ) -> Self {
        let handler = handler.to_owned();
        Self { pipe, handler, event, line: Vec::new(), is_cut: false, quota, dropped: 0 }
    }

    /// Logs the output until `command` is done. The output of background processes follows later,
    /// if the quota has a permit.
    pub(crate) async fn log_during<T>(mut self, command: impl Future<Output = T>) -> T {
        let mut command = std::pin::pin!(command);
        let result = tokio::select! {
            result = &mut command => result,
            () = self.read_to_end() => return command.await,
        };
        for _ in 0..LAST_READS {
            if timeout(LAST_READ_TIMEOUT, self.read()).await.is_err() {
                self.flush();
                break;
            }
        }
        if self.pipe.is_none() {
            return result;
        }
        match Arc::clone(&self.quota.background).try_acquire_owned() {
            Ok(permit) => drop(tokio::spawn(boxed(async move {
                self.read_to_end().await;
                drop(permit);
            }))),
            Err(_) => warn!(
                "event handler {}: further output is dropped: {MAX_BACKGROUND} commands have left \
                 background processes already",
                self.handler
            ),
        }
        result
    }

    async fn read_to_end(&mut self) {
        while self.pipe.is_some() {
            self.read().await;
            // A flood must not delay the other commands.
            task::yield_now().await;
        }
    }

    /// Reads once, and logs the lines that are complete. Cancel safe.
    async fn read(&mut self) {
        let Some(pipe) = &mut self.pipe else { return };
        let mut bytes = Vec::with_capacity(MAX_LINE);
        if !matches!(pipe.read_buf(&mut bytes).await, Ok(1..)) {
            self.pipe = None;
            return self.flush();
        }
        for part in bytes.split_inclusive(|&byte| byte == b'\n') {
            let ended = part.strip_suffix(b"\n");
            if !self.is_cut {
                self.line.extend_from_slice(ended.unwrap_or(part));
                self.is_cut = self.line.len() > MAX_LINE;
                if ended.is_some() || self.is_cut {
                    self.log_line();
                }
            }
            debug_assert!(
                self.line.len() <= if self.is_cut { 0 } else { MAX_LINE },
                "no output beyond the limit of a line stays in memory"
            );
            self.is_cut &= ended.is_none();
        }
    }

    /// The formatter of the log escapes the text.
    fn log_line(&mut self) {
        if self.quota.take_line() {
            self.report_dropped();
            self.line.truncate(MAX_LINE);
            let text = String::from_utf8_lossy(self.line.strip_suffix(b"\r").unwrap_or(&self.line));
            let end = if self.is_cut { " [cut]" } else { "" };
            info!(event = self.event, "event handler {} wrote: {text}{end}", self.handler);
        } else {
            self.dropped += 1;
        }
        self.line.clear();
    }

    /// Logs a last line that has no line feed.
    fn flush(&mut self) {
        if !self.line.is_empty() {
            self.log_line();
        }
        self.report_dropped();
    }

    fn report_dropped(&mut self) {
        if self.dropped > 0 {
            let (handler, dropped) = (&self.handler, std::mem::take(&mut self.dropped));
            warn!(
                "event handler {handler}: {dropped} lines were dropped: the limit is {MAX_LINES} \
                 in {PERIOD:?}"
            );
        }
    }
}

impl Drop for Stderr {
    fn drop(&mut self) {
        self.flush();
        if let Some(pipe) = self.pipe.take() {
            shell::keep_reading(pipe);
        }
    }
}
