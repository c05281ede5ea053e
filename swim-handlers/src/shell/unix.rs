//! Runs commands with `/bin/sh`, each in its own process group.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time;

/// Pause between two checks whether the processes of a command have ended after SIGTERM.
const END_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the program that runs commands.
pub(crate) fn program() -> PathBuf {
    PathBuf::from("/bin/sh")
}

/// Returns the shell with `text` as its command.
pub(crate) fn command(text: &str) -> Command {
    let mut command = Command::new(program());
    command.arg("-c").arg(text).process_group(0);
    command
}

/// Returns whether a character must not be in the value of a variable.
pub(crate) fn is_barred(char: char) -> bool {
    char == '\0'
}

/// All processes of a command. They are killed when this is dropped.
pub(crate) struct ProcessGroup(Option<Pid>);

impl ProcessGroup {
    pub(crate) fn of(shell: &Child) -> io::Result<Self> {
        Ok(Self(shell.id().and_then(|id| Pid::from_raw(id.cast_signed()))))
    }

    /// Lets the processes continue that the command has left in the background.
    pub(crate) fn release(mut self) {
        self.0 = None;
    }

    /// Sends SIGTERM, and waits until the shell and its children have ended.
    pub(crate) async fn terminate(self, shell: &mut Child) {
        if let Some(pid) = self.0 {
            // These calls fail if no process of the group is left.
            let _ = kill_process_group(pid, Signal::TERM);
            let _ = shell.wait().await;
            while test_kill_process_group(pid).is_ok() {
                time::sleep(END_CHECK_INTERVAL).await;
            }
        }
        self.release();
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(pid) = self.0 {
            // This fails if no process of the group is left.
            let _ = kill_process_group(pid, Signal::KILL);
        }
    }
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
