//! Writes to standard error without waiting for its reader forever.

use std::borrow::Cow;
use std::io::{self, Write};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use swim_util::text::{printable, with_marks};

/// Timeout for writing to standard error. The process must end even if nothing reads the pipe.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

/// Shows the marks that a message has escaped in its quotes. Its line feeds stay.
fn printable_marks(text: &str) -> String {
    let line = |line| match with_marks(line) {
        Cow::Borrowed(same) => same.to_owned(),
        Cow::Owned(restored) => printable(&restored).into_owned(),
    };
    Vec::from_iter(text.split('\n').map(line)).join("\n")
}

/// Writes a line to standard error. Errors are ignored.
pub fn print_stderr(line: &str) {
    let line = format!("{}\n", printable_marks(line));
    let (sender, written) = mpsc::channel::<()>();
    let writer = thread::Builder::new().spawn(move || {
        let _ = io::stderr().write_all(line.as_bytes());
        drop(sender);
    });
    if writer.is_ok() {
        // The writer drops the sender when it has finished, which ends this wait.
        let _ = written.recv_timeout(STDERR_TIMEOUT);
    }
}
