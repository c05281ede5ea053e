//! Runs commands with `/bin/sh`, each in its own process group.

use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::process::{Child, Command};
use tokio::time;

/// Pause between two checks whether the processes of a command have ended after SIGTERM.
const END_CHECK_INTERVAL: Duration = Duration::from_millis(20);

static FILES: OnceLock<u64> = OnceLock::new();

/// Returns the program that runs commands.
pub fn program() -> PathBuf {
    PathBuf::from("/bin/sh")
}

/// Gives commands this soft limit of open files, which this process had before it raised its own.
/// Programs that use `select`, or close each possible descriptor, need a low one.
pub fn keep_limit_of_files(limit: u64) {
    let _ = FILES.set(limit);
}

/// Returns the shell with `text` as its command.
pub fn command(text: &str) -> Command {
    // On the same line, so that the shell's errors keep their line numbers.
    let limit = FILES.get().map(|limit| format!("ulimit -Sn {limit} 2>/dev/null; "));
    let mut command = Command::new(program());
    command.arg("-c").arg(limit.unwrap_or_default() + text).process_group(0);
    command
}

/// All processes of a command. They are killed when this is dropped.
pub(super) struct ProcessGroup(Option<Pid>);

impl ProcessGroup {
    pub(super) fn of(shell: &Child) -> io::Result<Self> {
        Ok(Self(shell.id().and_then(|id| Pid::from_raw(id.cast_signed()))))
    }

    /// Lets the processes continue that the command has left in the background.
    pub(super) fn release(mut self) {
        self.0 = None;
    }

    /// Sends SIGTERM, and waits until the shell and its children have ended.
    pub(super) async fn terminate(self, shell: &mut Child) {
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
