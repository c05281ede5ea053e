//! The variables and the output of commands on Unix.

use std::io;
use std::process::Stdio;

use swim_cluster::internal::shell::program;
use tokio::process::ChildStdout;

/// Returns whether a character must not be in the value of a variable.
pub(crate) fn is_barred(char: char) -> bool {
    char == '\0'
}

/// Reads what is left in the pipe of a command that has ended, until `output` exceeds `limit`.
///
/// The runtime may not know yet that the pipe has data, so this asks the system. It never waits.
pub(crate) async fn read_rest(pipe: &mut ChildStdout, output: &mut Vec<u8>, limit: usize) {
    let mut buffer = [0; 4096];
    while output.len() <= limit
        && let Ok(count @ 1..) = rustix::io::read(&*pipe, &mut buffer)
    {
        output.extend_from_slice(&buffer[..count]);
    }
}

/// Leaves a process behind that reads the standard error of commands. Their background processes
/// would otherwise get SIGPIPE once the agent has ended. It ends with the last of them.
pub fn keep_reading(stderr: io::PipeReader) {
    let mut reader = std::process::Command::new(program());
    reader.args(["-c", "cat >&2 || exec cat >/dev/null"]).stdin(stderr);
    // Without it, only those processes are worse off.
    let _ = reader.stdout(Stdio::null()).spawn();
}
