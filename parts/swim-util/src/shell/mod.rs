//! Runs a command with the shell of the system, so that all its processes can be ended.

#[cfg(target_os = "linux")]
mod descendants;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::io;

#[cfg(target_os = "linux")]
pub use descendants::wait_for_kills;
use tokio::process::{Child, Command};
#[cfg(unix)]
use unix::ProcessGroup;
#[cfg(unix)]
pub use unix::{command, keep_limit_of_files, program};
#[cfg(windows)]
use windows::ProcessGroup;
#[cfg(windows)]
pub use windows::{command, program};

/// Keeps the error of the system as its source, so that a shortage is recognized.
#[derive(Debug, thiserror::Error)]
#[error("cannot run {shell}: {cause}", shell = program().display(), cause = .0)]
struct CannotRun(#[source] io::Error);

/// The processes that end when a command is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// Its process group. A daemon that it has started with `setsid` continues.
    Group,
    /// On Linux also the processes that have left the group, while its shell runs.
    Descendants,
}

/// A command that has started. Dropping this kills it.
pub struct Running(Option<Shell>);

/// Dropping this kills the group of the shell.
struct Shell {
    group: ProcessGroup,
    child: Child,
    /// Set for [`Reach::Descendants`].
    #[cfg(target_os = "linux")]
    mark: Option<descendants::Mark>,
}

/// Starts a [`command`].
///
/// # Errors
/// Returns the error of the system, with the name of the shell.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only groups are known"))]
pub fn spawn(mut command: Command, reach: Reach) -> io::Result<Running> {
    #[cfg(target_os = "linux")]
    let mark = (reach == Reach::Descendants).then(|| descendants::Mark::set(&mut command));
    let cannot_run = |error| io::Error::other(CannotRun(error));
    let child = command.kill_on_drop(true).spawn().map_err(cannot_run)?;
    Ok(Running(Some(Shell {
        group: ProcessGroup::of(&child).map_err(cannot_run)?,
        child,
        #[cfg(target_os = "linux")]
        mark,
    })))
}

/// Returns the start of a running process, which distinguishes it from a later one with its ID.
/// Only Linux has that.
pub fn start_of_process(id: u32) -> Option<u64> {
    cfg_select! {
        target_os = "linux" => descendants::start_of(id),
        _ => {
            let _ = id;
            None
        }
    }
}

impl Running {
    /// Returns the process of the shell.
    pub fn shell(&mut self) -> &mut Child {
        &mut self.0.as_mut().expect("only calls that consume the command take it").child
    }

    /// Lets the processes continue that the command has left in the background.
    pub fn release(mut self) {
        if let Some(shell) = self.0.take() {
            shell.group.release();
        }
    }

    /// Asks the group to end, and waits for that. Dropping the future kills the group.
    pub async fn terminate(mut self) {
        if let Some(mut shell) = self.0.take() {
            shell.group.terminate(&mut shell.child).await;
        }
    }
}

#[cfg(target_os = "linux")]
impl Drop for Running {
    fn drop(&mut self) {
        if let Some(shell) = self.0.take_if(|shell| shell.mark.is_some()) {
            descendants::kill_soon(shell);
        }
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::process::Stdio;
    use std::time::Duration;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::process::ChildStdout;
    use tokio::time::timeout;

    use super::*;

    /// Returns once the command has printed one byte.
    async fn start(text: &str) -> (Running, ChildStdout) {
        let mut command = command(text);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut running = spawn(command, Reach::Group).unwrap();
        let mut output = running.shell().stdout.take().unwrap();
        output.read_u8().await.unwrap();
        (running, output)
    }

    /// The output ends with the last process.
    async fn rest(mut output: ChildStdout) -> String {
        let mut text = String::new();
        timeout(Duration::from_secs(60), output.read_to_string(&mut text)).await.unwrap().unwrap();
        text
    }

    #[tokio::test]
    async fn drop_kills_background_processes() {
        let (mut running, output) = start("sleep 120 & echo").await;
        running.shell().wait().await.unwrap();
        drop(running);
        assert_eq!(rest(output).await, "");
    }

    #[tokio::test]
    async fn released_processes_continue() {
        let (mut running, output) = start("exec 3<&0; cat <&3 & echo").await;
        let mut input = running.shell().stdin.take().unwrap();
        running.shell().wait().await.unwrap();
        running.release();
        input.write_all(b"alive").await.unwrap();
        drop(input);
        assert_eq!(rest(output).await, "alive");
    }

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn kill_of_the_group_spares_a_daemon() {
        let (mut running, output) = start("exec 3<&0; setsid sh -c 'echo; cat' <&3 & wait").await;
        let mut input = running.shell().stdin.take().unwrap();
        drop(running);
        wait_for_kills();
        input.write_all(b"alive").await.unwrap();
        drop(input);
        assert_eq!(rest(output).await, "alive");
    }

    #[tokio::test]
    async fn terminated_command_can_clean_up() {
        let text = "trap 'echo clean; exit' TERM; echo; while :; do sleep 0.1; done 2> /dev/null";
        let (running, output) = start(text).await;
        running.terminate().await;
        assert_eq!(rest(output).await, "clean\n");
    }

    #[tokio::test]
    async fn error_names_the_shell() {
        let error = spawn(command("\0"), Reach::Group).err().unwrap().to_string();
        assert!(error.starts_with("cannot run /bin/sh: "), "{error}");
    }
}
