//! Runs commands with `cmd.exe`, each in its own job object.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, io};

use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, ChildStdout, Command};
use tokio::time;
use win32job::{ExtendedLimitInfo, Job};

/// A process with this flag does not get the Ctrl-C that is meant for the agent.
const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;
/// Time limit for the rest of the output, which a background process can keep open.
const REST_TIMEOUT: Duration = Duration::from_millis(250);

/// Returns the program that runs commands.
pub(crate) fn program() -> PathBuf {
    env::var_os("ComSpec").unwrap_or_else(|| r"C:\Windows\System32\cmd.exe".into()).into()
}

/// Returns the shell with `text` as its command.
pub(crate) fn command(text: &str) -> Command {
    let mut command = Command::new(program());
    // With /s, cmd.exe removes only the outer quotes. It does not know the escapes of `arg`.
    command.raw_arg(format!("/d /s /c \"{text}\"")).creation_flags(CREATE_NEW_PROCESS_GROUP);
    command
}

/// Returns whether a character must not be in the value of a variable. cmd.exe replaces `%NAME%`
/// before it parses a line, so no quotes keep another member's text from becoming a command.
pub(crate) fn is_barred(char: char) -> bool {
    char.is_control() || "\"&|<>()^%!".contains(char)
}

/// All processes of a command. They are killed when this is dropped.
pub(crate) struct ProcessGroup(Job);

impl ProcessGroup {
    pub(crate) fn of(shell: &Child) -> io::Result<Self> {
        let job = Job::create_with_limit_info(ExtendedLimitInfo::new().limit_kill_on_job_close())?;
        if let Some(handle) = shell.raw_handle() {
            // This fails if the command has ended already.
            let _ = job.assign_process(handle as isize);
        }
        Ok(Self(job))
    }

    /// Lets the processes continue that the command has left in the background.
    pub(crate) fn release(self) {
        // If this fails, they are killed.
        let _ = self.0.set_extended_limit_info(&ExtendedLimitInfo::new());
    }

    /// Kills the shell and its children, because Windows has no SIGTERM.
    pub(crate) async fn terminate(self, shell: &mut Child) {
        drop(self);
        let _ = shell.kill().await;
    }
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
pub fn keep_reading(_stderr: io::PipeReader) {}
