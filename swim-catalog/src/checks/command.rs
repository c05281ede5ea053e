//! Checks that run a command.

use std::process::Stdio;

use tokio::io::{AsyncReadExt as _, copy, sink};
use tokio::process::Command;

use super::{MAX_OUTPUT, Outcome};

/// Kills all processes of a command when it is dropped, so also at the timeout.
struct ProcessGroup(#[cfg_attr(not(unix), allow(dead_code, reason = "no groups"))] Option<u32>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        #[cfg(unix)]
        if let Some(pid) = self.0.and_then(|id| rustix::process::Pid::from_raw(id.cast_signed())) {
            // This fails if no process of the group is left.
            let _ = rustix::process::kill_process_group(pid, rustix::process::Signal::KILL);
        }
    }
}

pub(super) async fn run(text: &str) -> Outcome {
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(format!("exec 2>&1\n{text}")).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    #[cfg(unix)]
    command.process_group(0);
    let mut child = command.spawn().map_err(|error| format!("cannot run /bin/sh: {error}"))?;
    let (group, pipe) = (ProcessGroup(child.id()), child.stdout.take());
    let read = async {
        let mut output = Vec::new();
        if let Some(mut pipe) = pipe {
            // The exit code decides, whatever happens to the output.
            let _ = (&mut pipe).take(MAX_OUTPUT as u64).read_to_end(&mut output).await;
            let _ = copy(&mut pipe, &mut sink()).await;
        }
        String::from_utf8_lossy(&output).into_owned()
    };
    let wait = async {
        let status = child.wait().await;
        // Background processes would keep the pipe open, and pile up.
        drop(group);
        status
    };
    match tokio::join!(wait, read) {
        (Ok(status), output) if status.success() => Ok(output),
        (Ok(status), output) => Err(format!("{status} {output}")),
        (Err(error), _) => Err(error.to_string()),
    }
}
