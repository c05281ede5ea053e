//! Runs one command of an event handler.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use swim_cluster::diagnostics::Shortage;
use swim_cluster::swim_transport::internal::boxed;
use swim_cluster::{Decline, Node, RespondError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdout};
use tokio::sync::watch;
use tokio::time;
use tracing::{debug, warn};

use crate::filter::Handler;
use crate::stderr::{Quota, Stderr};
use crate::trigger::Trigger;
use crate::{input, script, shell};

/// The variables that systemd sets for the agent. Its commands must not inherit them.
const SYSTEMD_VARIABLES: [&str; 3] = ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"];
/// Bytes of output that are read for an answer. No setting allows a larger answer.
const MAX_OUTPUT: usize = 1 << 20;
/// Room for one read of the output, in bytes.
const READ_SIZE: usize = 4_096;
/// Pause before another attempt to start a command that the process had no resources for.
const SHORTAGE_PAUSE: Duration = Duration::from_millis(500);

/// The parts of a command's environment that are the same for all.
pub struct Surroundings {
    pub node: Node,
    /// The values of `SWIM_HTTP_ADDR` and `SWIM_TOKEN_FILE` that lead to this agent.
    pub http_addr: String,
    pub token_file: watch::Receiver<OsString>,
    pub data_dir: Option<PathBuf>,
    /// The descriptors that all running commands may hold.
    pub descriptors: usize,
    /// Time from the death or leave of a member to its `member-reap`.
    pub failed_retention: Duration,
    /// It starts after the handlers, so that they miss no event.
    #[cfg(feature = "catalog")]
    pub catalog: watch::Receiver<Option<swim_catalog::Catalog>>,
}

/// The command could not start, ended with an error, was killed, or gave too large an answer.
pub(super) struct Failed;

/// Runs one command to its end. Its output is the answer to a query. When `terminate` becomes true,
/// its processes get SIGTERM.
///
/// The timeout of a query does not end the command, which may be halfway through a deploy.
pub(super) async fn run(
    surroundings: &Surroundings,
    handler: &Handler,
    trigger: &Trigger,
    mut terminate: watch::Receiver<bool>,
    quota: Quota,
) -> Result<(), Failed> {
    let executed = match start(surroundings, handler, trigger, &mut terminate).await {
        Ok(running) => finish(running, handler, trigger, terminate, quota).await,
        Err(error) => Err(error),
    };
    match executed {
        Ok(output) => respond(handler, trigger, output).await,
        Err(error) => decline(handler, trigger, &error),
    }
}

/// Waits for a command that has started, at most for its timeout. Returns its output.
pub(super) async fn finish(
    mut running: shell::Running,
    handler: &Handler,
    trigger: &Trigger,
    terminate: watch::Receiver<bool>,
    quota: Quota,
) -> io::Result<Vec<u8>> {
    let (name, timeout) = (script::name(&handler.command), handler.timeout);
    let stderr = Stderr::new(running.shell().stderr.take(), name, trigger.kind(), quota);
    let waited = wait(running, handler, trigger, terminate);
    // The block drops `waited` at the timeout, which kills the command before the last reads.
    let ended = async { time::timeout(timeout, waited).await };
    let ended = stderr.log_during(ended).await;
    ended.map_err(|_| io::Error::other(format!("killed after {timeout:?}")))?
}

/// Logs the error of a command, and declines its query.
pub(super) fn decline(
    handler: &Handler,
    trigger: &Trigger,
    error: &io::Error,
) -> Result<(), Failed> {
    if trigger.query().is_some() && Shortage::of(error).is_some() {
        // The shortage has its own line in the log.
        trigger.decline(Decline::Busy);
        return Ok(());
    }
    warn!(event = trigger.kind(), "event handler {}: {error}", script::name(&handler.command));
    trigger.decline(Decline::Failed);
    Err(Failed)
}

/// Passes the output of a command that has succeeded to its query.
pub(super) async fn respond(
    handler: &Handler,
    trigger: &Trigger,
    output: Vec<u8>,
) -> Result<(), Failed> {
    let Trigger::Query(query, Some(answer)) = trigger else { return Ok(()) };
    let Some(output) = answer.add(handler.names_query(query.name()), output) else { return Ok(()) };
    let name = script::name(&handler.command);
    let mut sent = query.respond(output).await;
    // The output of an installation can be long, and must not stop a deploy.
    if let Err(RespondError::Refused(error)) = &sent
        && answer.may_be_empty()
    {
        warn!(query = query.name(), "event handler {name}: its answer is empty, because {error}");
        sent = query.respond(Vec::new()).await;
    }
    match sent {
        Ok(()) => {}
        Err(RespondError::Refused(error)) => {
            warn!(query = query.name(), "event handler {name}: {error}");
            trigger.decline(Decline::Failed);
            return Err(Failed);
        }
        Err(error) => debug!("event handler {name}: its answer was not sent: {error}"),
    }
    Ok(())
}

/// Starts a command. During a shortage it waits, and the later events wait behind it in their
/// order. A query does not wait, because its sender can ask another member.
pub(super) async fn start(
    surroundings: &Surroundings,
    handler: &Handler,
    trigger: &Trigger,
    terminate: &mut watch::Receiver<bool>,
) -> io::Result<shell::Running> {
    loop {
        let error = match spawn(surroundings, handler, trigger) {
            Ok(started) => return Ok(started),
            Err(error) => error,
        };
        let Some(shortage) = Shortage::of(&error) else { return Err(error) };
        surroundings.node.shortages().note(shortage);
        let is_stopping = terminate.wait_for(|is_due| *is_due);
        if trigger.query().is_some() || time::timeout(SHORTAGE_PAUSE, is_stopping).await.is_ok() {
            return Err(error);
        }
    }
}

fn spawn(
    surroundings: &Surroundings,
    handler: &Handler,
    trigger: &Trigger,
) -> io::Result<shell::Running> {
    let Surroundings { node, http_addr, token_file, .. } = surroundings;
    let mut command = shell::command(&handler.command);
    for variable in SYSTEMD_VARIABLES {
        command.env_remove(variable);
    }
    command.envs(input::environment(node.members().local(), trigger, handler.input));
    command.env("SWIM_HTTP_ADDR", http_addr).env("SWIM_TOKEN_FILE", &*token_file.borrow());
    command.env("PATH", script::search_path());
    command.stdin(Stdio::piped()).stderr(Stdio::piped());
    command.stdout(if trigger.query().is_some() { Stdio::piped() } else { Stdio::null() });
    shell::spawn(command, shell::Reach::Group)
}

/// Waits for a command and returns its output, which is empty unless the trigger is a query.
/// Processes that it leaves in the background continue. They can write to its output until its
/// timeout, and those of a deploy for ever.
async fn wait(
    mut running: shell::Running,
    handler: &Handler,
    trigger: &Trigger,
    mut terminate: watch::Receiver<bool>,
) -> io::Result<Vec<u8>> {
    let input = input::stdin(trigger, handler.input);
    let ended = tokio::select! {
        ended = communicate(running.shell(), &input) => Some(ended?),
        _ = terminate.wait_for(|is_due| *is_due) => None,
    };
    let Some((status, output, pipe)) = ended else {
        running.terminate().await;
        return Err(io::Error::other("ended after SIGTERM"));
    };
    // The children of a failed deploy could overwrite what the next one installs.
    let is_deploy = handler.drain.is_some();
    if status.success() || !is_deploy {
        running.release();
    }
    // Background processes may still write to the pipe, and a closed pipe would end them.
    match pipe {
        Some(pipe) if is_deploy => shell::keep_reading(pipe),
        Some(mut pipe) => {
            let timeout = handler.timeout;
            tokio::spawn(boxed(async move {
                let mut sink = tokio::io::sink();
                let _ = time::timeout(timeout, tokio::io::copy(&mut pipe, &mut sink)).await;
            }));
        }
        None => {}
    }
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
            output.reserve(READ_SIZE);
            let count = pipe.read_buf(&mut output).await?;
            // Keeps one byte beyond the limit, so that a larger answer is rejected and not
            // truncated. The rest is read too, because a closed pipe would end the command.
            output.truncate(MAX_OUTPUT + 1);
            if count == 0 {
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
    if let Some(pipe) = &mut stdout {
        shell::read_rest(pipe, &mut output, MAX_OUTPUT).await;
    }
    Ok((status, output, stdout))
}
