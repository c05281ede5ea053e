//! Checks that run a command: with `/bin/sh`, or on Windows with `cmd.exe`.

use std::process::Stdio;

use tokio::io::{AsyncRead, AsyncReadExt as _, copy, sink};

use super::{MAX_OUTPUT, Outcome};

pub(super) async fn run(text: &str) -> Outcome {
    let mut command = system::shell(text);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    // systemd accepts notifications from the agent alone, and logs all others.
    command.env_remove("NOTIFY_SOCKET");
    let shell = command.as_std().get_program().display().to_string();
    let cannot_run = |error| format!("cannot run {shell}: {error}");
    let mut child = command.spawn().map_err(cannot_run)?;
    let group = system::process_group(&child).map_err(cannot_run)?;
    let (stdout, stderr) = (read(child.stdout.take()), read(child.stderr.take()));
    let wait = async {
        let status = child.wait().await;
        // Background processes would keep the pipes open, and pile up.
        drop(group);
        status
    };
    let (status, stdout, stderr) = tokio::join!(wait, stdout, stderr);
    let output = stdout + &stderr;
    match status {
        Ok(status) if status.success() => Ok(output),
        Ok(status) => Err(format!("{status} {output}")),
        Err(error) => Err(error.to_string()),
    }
}

/// Reads a pipe to its end, and returns the start of its text.
async fn read(pipe: Option<impl AsyncRead + Unpin>) -> String {
    let mut output = Vec::new();
    if let Some(mut pipe) = pipe {
        // The exit code decides, whatever happens to the output.
        let _ = (&mut pipe).take(MAX_OUTPUT as u64).read_to_end(&mut output).await;
        let _ = copy(&mut pipe, &mut sink()).await;
    }
    String::from_utf8_lossy(&output).into_owned()
}

#[cfg(unix)]
mod system {
    use std::io;

    use rustix::process::{Pid, Signal, kill_process_group};
    use tokio::process::{Child, Command};

    pub(super) fn shell(text: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        // One pipe keeps the order of the output.
        command.arg("-c").arg(format!("exec 2>&1\n{text}")).process_group(0);
        command
    }

    /// Kills all processes of a command when it is dropped, so also at the timeout.
    pub(super) struct ProcessGroup(Option<Pid>);

    pub(super) fn process_group(shell: &Child) -> io::Result<ProcessGroup> {
        Ok(ProcessGroup(shell.id().and_then(|id| Pid::from_raw(id.cast_signed()))))
    }

    impl Drop for ProcessGroup {
        fn drop(&mut self) {
            if let Some(pid) = self.0 {
                // This fails if no process of the group is left.
                let _ = kill_process_group(pid, Signal::KILL);
            }
        }
    }
}

#[cfg(windows)]
mod system {
    use std::{env, io};

    use tokio::process::{Child, Command};
    use win32job::{ExtendedLimitInfo, Job};

    pub(super) fn shell(text: &str) -> Command {
        let mut command = Command::new(env::var_os("ComSpec").unwrap_or("cmd.exe".into()));
        // With /s, cmd.exe removes only the outer quotes. It does not know the escapes of `arg`.
        command.raw_arg(format!("/d /s /c \"{text}\""));
        command
    }

    /// Returns a job that kills all processes of a command when it is dropped.
    pub(super) fn process_group(shell: &Child) -> io::Result<Job> {
        let job = Job::create_with_limit_info(ExtendedLimitInfo::new().limit_kill_on_job_close())?;
        if let Some(handle) = shell.raw_handle() {
            // This fails if the command has ended already.
            let _ = job.assign_process(handle as isize);
        }
        Ok(job)
    }
}
