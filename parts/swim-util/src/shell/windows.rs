//! Runs commands with `cmd.exe`, each in its own job object.

use std::path::PathBuf;
use std::{env, io};

use tokio::process::{Child, Command};
use win32job::{ExtendedLimitInfo, Job};

/// A process with this flag does not get the Ctrl-C that is meant for the agent.
const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;

/// Returns the program that runs commands.
pub fn program() -> PathBuf {
    env::var_os("ComSpec").unwrap_or_else(|| r"C:\Windows\System32\cmd.exe".into()).into()
}

/// Returns the shell with `text` as its command.
pub fn command(text: &str) -> Command {
    let mut command = Command::new(program());
    // With /s, cmd.exe removes only the outer quotes. It does not know the escapes of `arg`.
    command.raw_arg(format!("/d /s /c \"{text}\"")).creation_flags(CREATE_NEW_PROCESS_GROUP);
    command
}

/// All processes of a command. They are killed when this is dropped.
pub(super) struct ProcessGroup(Job);

impl ProcessGroup {
    pub(super) fn of(shell: &Child) -> io::Result<Self> {
        let job = Job::create_with_limit_info(ExtendedLimitInfo::new().limit_kill_on_job_close())?;
        if let Some(handle) = shell.raw_handle() {
            // This fails if the command has ended already.
            let _ = job.assign_process(handle as isize);
        }
        Ok(Self(job))
    }

    /// Lets the processes continue that the command has left in the background.
    pub(super) fn release(self) {
        // If this fails, they are killed.
        let _ = self.0.set_extended_limit_info(&ExtendedLimitInfo::new());
    }

    /// Kills the shell and its children, because Windows has no SIGTERM.
    pub(super) async fn terminate(self, shell: &mut Child) {
        drop(self);
        let _ = shell.kill().await;
    }
}
