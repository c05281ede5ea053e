//! Checks that run a command: with `/bin/sh`, or on Windows with `cmd.exe`.

use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use swim_util::shell::{self, Reach};
use tokio::io::{AsyncRead, AsyncReadExt as _, copy, sink};
use tokio::time::timeout;

use super::MAX_OUTPUT;
use super::failure::Failure;

/// Time limit for the output of a command that has ended. A detached process keeps the pipes open.
const REST_TIME: Duration = Duration::from_millis(50);
/// A character takes up to four bytes.
const KEPT_BYTES: u64 = 4 * MAX_OUTPUT as u64;

#[derive(PartialEq, Hash)]
pub(crate) struct Command {
    pub(super) text: String,
    pub(super) warning_exit_codes: Vec<u8>,
}

/// Returns how the command has ended, and the start of its output. Dropping the future kills it.
pub(super) async fn run(text: &str) -> Result<(ExitStatus, String), Failure> {
    // One pipe keeps the order of the output.
    let prefix = if cfg!(unix) { "exec 2>&1\n" } else { "" };
    let mut command = shell::command(&format!("{prefix}{text}"));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // systemd accepts notifications from the agent alone, and logs all others.
    command.env_remove("NOTIFY_SOCKET");
    let spawned = shell::spawn(command, Reach::Descendants);
    let mut running = spawned.map_err(|error| Failure::of(&error))?;
    let child = running.shell();
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let (mut output, mut errors) = (Vec::new(), Vec::new());
    let status = {
        let mut pipes = std::pin::pin!(async {
            tokio::join!(read(stdout, &mut output), read(stderr, &mut errors))
        });
        let (status, has_open_pipes) = tokio::select! {
            _ = &mut pipes => (child.wait().await, false),
            status = child.wait() => (status, true),
        };
        // Background processes would keep the pipes open, and pile up.
        drop(running);
        if has_open_pipes {
            let _ = timeout(REST_TIME, pipes).await;
        }
        status
    };
    let output = String::from_utf8_lossy(&[output, errors].concat()).into_owned();
    Ok((status.map_err(|error| Failure::NotRun(error.to_string()))?, output))
}

/// Reads a pipe to its end, and keeps the start of its text.
async fn read(pipe: Option<impl AsyncRead + Unpin>, output: &mut Vec<u8>) {
    if let Some(mut pipe) = pipe {
        // The exit code decides, whatever happens to the output.
        let _ = (&mut pipe).take(KEPT_BYTES).read_to_end(output).await;
        let _ = copy(&mut pipe, &mut sink()).await;
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn limit_of_the_output_counts_characters() {
        let text = "€".repeat(MAX_OUTPUT);
        let output = run(&format!("printf %s {text}")).await.ok().map(|(_, output)| output);
        assert_eq!(output, Some(text));
    }

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn killed_check_loses_its_wrapped_client() {
        use std::fs::read_to_string;

        async fn eventually<T>(found: impl Fn() -> Option<T>) -> T {
            let search = async {
                loop {
                    match found() {
                        Some(found) => return found,
                        None => tokio::time::sleep(Duration::from_millis(20)).await,
                    }
                }
            };
            timeout(Duration::from_secs(60), search).await.unwrap()
        }

        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap().replace('\'', r"'\''");
        let text = format!("timeout 120 sh -c 'echo $$; exec sleep 120' > '{path}'; true");
        let written = || read_to_string(file.path()).ok()?.strip_suffix('\n')?.parse::<u32>().ok();
        let client = tokio::select! {
            _ = run(&text) => panic!("the check has ended"),
            client = eventually(written) => client,
        };
        // A zombie has no command line.
        let command_line = || read_to_string(format!("/proc/{client}/cmdline")).unwrap_or_default();
        eventually(|| command_line().is_empty().then_some(())).await;
    }
}
