//! The variables and the output of commands on Unix.

use std::process::Stdio;

use swim_util::shell::command;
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

/// Leaves a process behind that discards an output of a command. Its background processes would
/// otherwise get SIGPIPE. The process ends with the last of them.
pub(crate) fn keep_reading(pipe: impl TryInto<Stdio>) {
    // After an error, only those processes are worse off.
    if let Ok(pipe) = pipe.try_into() {
        let _ = command("exec cat").stdin(pipe).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    }
}
