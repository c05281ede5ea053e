//! Runs a command with the shell of the system, so that all its processes can be ended.

#[cfg(target_os = "linux")]
pub mod descendants;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::io;

use tokio::process::{Child, Command};
#[cfg(unix)]
pub use unix::{ProcessGroup, command, keep_limit_of_files, program};
#[cfg(windows)]
pub use windows::{ProcessGroup, command, program};

/// Keeps the error of the system as its source, so that a shortage is recognized.
#[derive(Debug, thiserror::Error)]
#[error("cannot run {shell}: {cause}", shell = program().display(), cause = .0)]
struct CannotRun(#[source] io::Error);

/// Starts a [`command`].
///
/// # Errors
/// Returns the error of the system, with the name of the shell.
pub fn spawn(mut command: Command) -> io::Result<(Child, ProcessGroup)> {
    let cannot_run = |error| io::Error::other(CannotRun(error));
    let child = command.kill_on_drop(true).spawn().map_err(cannot_run)?;
    let group = ProcessGroup::of(&child).map_err(cannot_run)?;
    Ok((child, group))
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
    async fn start(text: &str) -> (Child, ProcessGroup, ChildStdout) {
        let mut command = command(text);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let (mut child, group) = spawn(command).unwrap();
        let mut output = child.stdout.take().unwrap();
        output.read_u8().await.unwrap();
        (child, group, output)
    }

    /// The output ends with the last process.
    async fn rest(mut output: ChildStdout) -> String {
        let mut text = String::new();
        timeout(Duration::from_secs(60), output.read_to_string(&mut text)).await.unwrap().unwrap();
        text
    }

    #[tokio::test]
    async fn drop_kills_background_processes() {
        let (mut child, group, output) = start("sleep 120 & echo").await;
        child.wait().await.unwrap();
        drop(group);
        assert_eq!(rest(output).await, "");
    }

    #[tokio::test]
    async fn released_processes_continue() {
        let (mut child, group, output) = start("exec 3<&0; cat <&3 & echo").await;
        let mut input = child.stdin.take().unwrap();
        child.wait().await.unwrap();
        group.release();
        input.write_all(b"alive").await.unwrap();
        drop(input);
        assert_eq!(rest(output).await, "alive");
    }

    #[tokio::test]
    async fn terminated_command_can_clean_up() {
        let text = "trap 'echo clean; exit' TERM; echo; while :; do sleep 0.1; done 2> /dev/null";
        let (mut child, group, output) = start(text).await;
        group.terminate(&mut child).await;
        assert_eq!(rest(output).await, "clean\n");
    }

    #[tokio::test]
    async fn error_names_the_shell() {
        let error = spawn(command("\0")).err().unwrap().to_string();
        assert!(error.starts_with("cannot run /bin/sh: "), "{error}");
    }
}
