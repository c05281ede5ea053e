//! Runs one command of an event handler.

use std::ffi::OsString;
use std::io::{self, PipeWriter};
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use swim_cluster::{Decline, Node, RespondError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdout, Command};
use tokio::sync::watch;
use tokio::time;
use tracing::{debug, warn};

use crate::admin::payload::MAX_PAYLOAD;
use crate::agent::handlers::filter::Handler;
use crate::agent::handlers::trigger::Trigger;
use crate::agent::handlers::{SHELL, input, script};

/// Pause between two checks whether the processes of a command have ended after SIGTERM.
const END_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The parts of a command's environment that are the same for all.
pub(crate) struct Surroundings {
    pub(crate) node: Node,
    /// The values of `SWIM_HTTP_ADDR` and `SWIM_TOKEN_FILE` that lead to this agent.
    pub(crate) http_addr: String,
    pub(crate) token_file: OsString,
    /// Leads to the agent's log. Its own standard error may be closed or full.
    pub(crate) stderr: PipeWriter,
    pub(crate) data_dir: Option<PathBuf>,
}

/// Runs one command to its end. Its output is the answer to a query. When `terminate` becomes true,
/// its processes get SIGTERM.
pub(super) async fn run(
    surroundings: &Surroundings,
    handler: &Handler,
    trigger: &Trigger,
    terminate: watch::Receiver<bool>,
) {
    let timeout = match trigger.query() {
        Some(query) => handler.timeout.min(query.time_left()),
        None => handler.timeout,
    };
    let command = handler.command.escape_debug();
    let executed = execute(surroundings, handler, trigger, terminate);
    let output = match time::timeout(timeout, executed).await {
        Ok(Ok(output)) => output,
        Ok(Err(error)) => {
            warn!(event = trigger.kind(), "event handler {command}: {error}");
            trigger.decline(Decline::Failed);
            return;
        }
        Err(_) => {
            warn!(event = trigger.kind(), "event handler {command}: killed after {timeout:?}");
            trigger.decline(Decline::Failed);
            return;
        }
    };
    let Some(query) = trigger.query() else { return };
    if output.is_empty() {
        // Empty output is not an answer. Another handler may still answer.
        return;
    }
    match query.respond(output).await {
        Ok(()) => {}
        Err(RespondError::Refused(error)) => {
            let query_name = query.event().name.escape_debug();
            warn!(query = %query_name, "event handler {command}: {error}");
            trigger.decline(Decline::Failed);
        }
        Err(error) => debug!("event handler {command}: its answer was not sent: {error}"),
    }
}

/// Kills the process group of a command when dropped. The ID is `None` when the command has ended.
struct ProcessGroup(Option<u32>);

impl ProcessGroup {
    #[cfg(unix)]
    fn pid(&self) -> Option<rustix::process::Pid> {
        rustix::process::Pid::from_raw(self.0?.cast_signed())
    }

    /// Sends SIGTERM, and waits until the shell and its children have ended.
    async fn terminate(&self, shell: &mut Child) {
        #[cfg(unix)]
        if let Some(pid) = self.pid() {
            // These calls fail if no process of the group is left.
            let _ = rustix::process::kill_process_group(pid, rustix::process::Signal::TERM);
            let _ = shell.wait().await;
            while rustix::process::test_kill_process_group(pid).is_ok() {
                time::sleep(END_CHECK_INTERVAL).await;
            }
        }
        #[cfg(not(unix))]
        let _ = (shell.kill().await, END_CHECK_INTERVAL);
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        #[cfg(unix)]
        if let Some(pid) = self.pid() {
            // This fails if no process of the group is left.
            let _ = rustix::process::kill_process_group(pid, rustix::process::Signal::KILL);
        }
    }
}

/// Runs a command and returns its output, which is empty unless the trigger is a query. Processes
/// that it leaves in the background continue. They can write to its output until its timeout.
async fn execute(
    surroundings: &Surroundings,
    handler: &Handler,
    trigger: &Trigger,
    mut terminate: watch::Receiver<bool>,
) -> io::Result<Vec<u8>> {
    let Surroundings { node, http_addr, token_file, stderr, .. } = surroundings;
    let mut command = Command::new(SHELL);
    command.arg("-c").arg(&handler.command).stderr(stderr.try_clone()?);
    command.envs(input::environment(node.members().local(), trigger, handler.input));
    command.env("SWIM_HTTP_ADDR", http_addr).env("SWIM_TOKEN_FILE", token_file);
    command.env("PATH", script::search_path());
    command.stdin(Stdio::piped()).kill_on_drop(true);
    command.stdout(if trigger.query().is_some() { Stdio::piped() } else { Stdio::null() });
    #[cfg(unix)]
    command.process_group(0);
    let mut child = command.spawn().map_err(|error| {
        // The error of the system does not name the program.
        io::Error::other(format!("cannot run {SHELL}: {error}"))
    })?;
    let mut group = ProcessGroup(child.id());
    let input = input::stdin(trigger, handler.input);
    let ended = tokio::select! {
        ended = communicate(&mut child, &input) => Some(ended?),
        _ = terminate.wait_for(|is_due| *is_due) => None,
    };
    let Some((status, output, pipe)) = ended else {
        group.terminate(&mut child).await;
        group.0 = None;
        return Err(io::Error::other("ended after SIGTERM"));
    };
    if let Some(mut pipe) = pipe {
        // Background processes may still write to the pipe, and a closed pipe would end them.
        let timeout = handler.timeout;
        tokio::spawn(async move {
            let _ =
                time::timeout(timeout, tokio::io::copy(&mut pipe, &mut tokio::io::sink())).await;
        });
    }
    group.0 = None;
    if !status.success() {
        return Err(io::Error::other(format!("ended with {status}")));
    }
    Ok(output)
}

/// Writes the input of a command and reads its output at the same time, until the command ends.
///
/// It does not wait for the end of the pipes, because background processes can hold them open. Then
/// it also returns the pipe of the output.
async fn communicate(
    child: &mut Child,
    input: &[u8],
) -> io::Result<(ExitStatus, Vec<u8>, Option<ChildStdout>)> {
    let stdin = child.stdin.take();
    let mut stdout = child.stdout.take();
    let mut output = Vec::new();
    let write = async {
        if let Some(mut stdin) = stdin {
            // This fails if the command does not read its input.
            let _ = stdin.write_all(input).await;
        }
    };
    let read = async {
        while let Some(pipe) = &mut stdout {
            let count = pipe.read_buf(&mut output).await?;
            // Reads beyond the limit, so that a larger answer is rejected and not truncated.
            if count == 0 || output.len() > MAX_PAYLOAD {
                stdout = None;
            }
        }
        Ok::<_, io::Error>(())
    };
    let pipes = async { tokio::join!(write, read).1 };
    let status = tokio::select! {
        status = child.wait() => status?,
        done = pipes => {
            done?;
            child.wait().await?
        }
    };
    if let Some(pipe) = &stdout {
        read_rest(pipe, &mut output);
    }
    Ok((status, output, stdout))
}

/// Reads what is left in the pipe of a command that has ended. Never waits.
///
/// The runtime may not know yet that the pipe has data, so this asks the system.
fn read_rest(pipe: &ChildStdout, output: &mut Vec<u8>) {
    #[cfg(unix)]
    {
        let mut buffer = [0; 4096];
        while output.len() <= MAX_PAYLOAD
            && let Ok(count @ 1..) = rustix::io::read(pipe, &mut buffer)
        {
            output.extend_from_slice(&buffer[..count]);
        }
    }
    #[cfg(not(unix))]
    let _ = (pipe, output);
}
