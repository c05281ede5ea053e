//! Kills the processes of a command that have left its process group, as under `timeout`, `su` or
//! `setsid`.
//!
//! A process belongs to the command if its parent, group or session does. An orphan with its own
//! session has none of these, so a variable marks it. Only an orphan that also clears its
//! environment escapes: to find it would need a cgroup, or `unsafe` code between fork and exec.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{BuildHasher as _, RandomState};

use rustix::process::{Pid, Signal, getpid, kill_process};
use tokio::process::{Child, Command};

/// It does not begin with `SWIM_`, because it is no setting.
const MARK_VARIABLE: &str = "_SWIM_RUN";
/// Limit of the searches for one command. A process that cannot be stopped may fork for ever.
const MAX_SEARCHES: usize = 16;

/// The entry in the environment that all processes of one command inherit.
pub struct Mark(String);

impl Mark {
    /// Gives a command a new mark.
    pub fn set(command: &mut Command) -> Self {
        let value = format!("{:016x}", RandomState::new().hash_one(std::process::id()));
        command.env(MARK_VARIABLE, &value);
        Self(format!("{MARK_VARIABLE}={value}"))
    }

    fn is_on(&self, id: i32) -> bool {
        // The environment of another user's process is not readable.
        let entries = fs::read(format!("/proc/{id}/environ")).unwrap_or_default();
        entries.split(|byte| *byte == 0).any(|entry| entry == self.0.as_bytes())
    }
}

/// A shell and its descendants. They are killed when this is dropped, which reads one file for each
/// process of the host. Drop it before the shell's [`Child`], whose end makes orphans.
pub struct Descendants {
    shell: Option<i32>,
    mark: Mark,
}

impl Descendants {
    /// Takes the shell of the command that has the `mark`.
    pub fn of(shell: &Child, mark: Mark) -> Self {
        Self { shell: shell.id().map(u32::cast_signed), mark }
    }

    /// Kills nothing. Call it when the shell has ended, because its ID is then free again.
    pub fn release(mut self) {
        self.shell = None;
    }

    /// Returns all processes of the command. It stops them, so that they start no further ones.
    fn stop_all(&self, shell: &Process) -> BTreeSet<i32> {
        signal(shell.id, Signal::STOP);
        let mut found = BTreeSet::from([shell.id]);
        let (mut seen, mut candidates) = (found.clone(), Vec::new());
        for _ in 0..MAX_SEARCHES {
            let before = found.len();
            let new = process_ids().filter(|id| seen.insert(*id)).filter_map(Process::read);
            candidates.extend(new.filter(|it| it.started >= shell.started));
            // Parents come first, unless the IDs have wrapped around. The next search mends that.
            candidates.retain(|process| {
                let is_related = process.relatives.iter().any(|id| found.contains(id));
                let belongs = is_related || self.mark.is_on(process.id);
                if belongs {
                    signal(process.id, Signal::STOP);
                    found.insert(process.id);
                }
                !belongs
            });
            if found.len() == before {
                break;
            }
        }
        found
    }
}

impl Drop for Descendants {
    fn drop(&mut self) {
        if let Some(shell) = self.shell.filter(|_| has_own_proc()).and_then(Process::read) {
            self.stop_all(&shell).into_iter().for_each(|id| signal(id, Signal::KILL));
        }
    }
}

/// Some fields of `/proc/ID/stat`; see proc_pid_stat(5).
struct Process {
    id: i32,
    /// The IDs of its parent, its group and its session.
    relatives: [i32; 3],
    /// Clock ticks since the boot.
    started: u64,
}

impl Process {
    /// Returns `None` if the process has ended.
    fn read(id: i32) -> Option<Self> {
        let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
        // The name of the program ends there, and can have any bytes.
        let fields = stat.rsplit(|byte| *byte == b')').next()?;
        let fields = Vec::from_iter(str::from_utf8(fields).ok()?.split_ascii_whitespace());
        let relative = |at: usize| fields.get(at)?.parse().ok();
        let relatives = [relative(1)?, relative(2)?, relative(3)?];
        Some(Self { id, relatives, started: fields.get(19)?.parse().ok()? })
    }
}

fn process_ids() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Returns false if `/proc` is that of another PID namespace, whose IDs mean other processes.
fn has_own_proc() -> bool {
    let own = getpid().as_raw_nonzero().to_string();
    fs::read_link("/proc/self").is_ok_and(|id| id.as_os_str() == own.as_str())
}

fn signal(id: i32, signal: Signal) {
    if let Some(pid) = Pid::from_raw(id) {
        // This fails if the process has ended, or belongs to another user.
        let _ = kill_process(pid, signal);
    }
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;
    use std::time::Duration;

    use tokio::io::AsyncReadExt as _;
    use tokio::time::timeout;

    use super::*;
    use crate::shell::{command, spawn};

    #[tokio::test]
    async fn drop_kills_processes_outside_the_group() {
        let client = "sh -c 'echo; exec sleep 120'";
        for text in [
            format!("timeout 120 {client} | cat"),
            format!("env -i PATH=\"$PATH\" setsid {client}; true"),
            // The client is an orphan with its own session.
            format!("(setsid {client} &); sleep 120"),
        ] {
            let mut command = command(&format!("exec 3>&1; {text}"));
            command.stdout(Stdio::piped());
            let mark = Mark::set(&mut command);
            let (mut child, _group) = spawn(command).unwrap();
            let descendants = Descendants::of(&child, mark);
            let mut output = child.stdout.take().unwrap();
            output.read_u8().await.unwrap();
            drop(descendants);
            // The output ends with the last process.
            let ended = timeout(Duration::from_secs(60), output.read_u8()).await;
            assert!(matches!(ended, Ok(Err(_))), "{text}");
        }
    }

    #[tokio::test]
    async fn drop_spares_another_command() {
        let start = || {
            let mut command = command("exec cat");
            command.stdin(Stdio::piped());
            let mark = Mark::set(&mut command);
            let (child, group) = spawn(command).unwrap();
            (Descendants::of(&child, mark), child, group)
        };
        let (first, (descendants, mut child, _group)) = (start(), start());
        drop(first);
        // This closes the input of `cat`.
        assert!(child.wait().await.unwrap().success());
        descendants.release();
    }
}
