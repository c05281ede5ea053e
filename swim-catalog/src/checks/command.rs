//! Checks that run a command: with `/bin/sh`, or on Windows with `cmd.exe`.

use std::process::Stdio;

use swim_cluster::internal::shell;
use tokio::io::{AsyncRead, AsyncReadExt as _, copy, sink};

use super::MAX_OUTPUT;
use super::failure::Failure;

pub(super) async fn run(text: &str) -> Result<String, Failure> {
    // One pipe keeps the order of the output.
    let prefix = if cfg!(unix) { "exec 2>&1\n" } else { "" };
    let mut command = shell::command(&format!("{prefix}{text}"));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // systemd accepts notifications from the agent alone, and logs all others.
    command.env_remove("NOTIFY_SOCKET");
    let (mut child, group) = shell::spawn(command).map_err(|error| Failure::of(&error))?;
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
        Ok(status) => Err(Failure::Failed(format!("{status} {output}"))),
        Err(error) => Err(Failure::NotRun(error.to_string())),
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
