//! The variables and the output of commands on Windows.

use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::process::ChildStdout;
use tokio::time;

/// Time limit for the rest of the output, which a background process can keep open.
const REST_TIMEOUT: Duration = Duration::from_millis(250);

/// Returns whether a character must not be in the value of a variable. cmd.exe replaces `%NAME%`
/// before it parses a line, so no quotes keep another member's text from becoming a command.
pub(crate) fn is_barred(char: char) -> bool {
    char.is_control() || "\"&|<>()^%!".contains(char)
}

/// Reads what is left in the pipe of a command that has ended, until `output` exceeds `limit`.
pub(crate) async fn read_rest(pipe: &mut ChildStdout, output: &mut Vec<u8>, limit: usize) {
    let read = async {
        while output.len() <= limit
            && let Ok(1..) = pipe.read_buf(output).await
        {}
    };
    let _ = time::timeout(REST_TIMEOUT, read).await;
}

/// Does nothing, because a closed pipe ends no process on Windows.
pub(crate) fn keep_reading<P>(_pipe: P) {}
