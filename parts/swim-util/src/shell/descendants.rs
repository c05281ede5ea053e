//! Kills the processes of a command that have left its process group, as under `timeout`, `su` or
//! `setsid`.
//!
//! A process belongs to the command if its parent, group or session does. An orphan with its own
//! session has none of these, so a variable marks it. Only an orphan that also clears its
//! environment escapes: to find it would need a cgroup, or `unsafe` code between fork and exec.
//!
//! A search reads one file for each process of the host. So a thread does it, for all commands that
//! wait. Their groups are stopped meanwhile, because the end of a shell makes orphans.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, mem, thread};

use rustix::process::{Pid, Signal, getpid, kill_process, kill_process_group};
use tokio::process::Command;

use super::Shell;

/// It does not begin with `SWIM_`, because it is no setting.
const MARK_VARIABLE: &str = "_SWIM_RUN";
/// Limit of the searches for one command. A process that cannot be stopped may fork for ever.
const MAX_SEARCHES: usize = 16;
/// Pause of the thread after each kill, in which further commands gather.
const PAUSE: Duration = Duration::from_millis(100);

static QUEUE: Mutex<Queue> = Mutex::new(Queue { shells: Vec::new(), has_thread: false });

/// The commands that wait for their kill.
struct Queue {
    shells: Vec<Shell>,
    has_thread: bool,
}

fn queue() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The entry in the environment that all processes of one command inherit.
pub(super) struct Mark(String);

impl Mark {
    /// Gives a command a new mark.
    pub(super) fn set(command: &mut Command) -> Self {
        let value = format!("{:016x}", RandomState::new().hash_one(std::process::id()));
        command.env(MARK_VARIABLE, &value);
        Self(format!("{MARK_VARIABLE}={value}"))
    }
}

/// Stops the group of a shell, and has its descendants killed soon. If the shell has ended, only its
/// group is killed.
pub(super) fn kill_soon(shell: Shell) {
    // A shell that has ended has no ID.
    let Some(group) = shell.id().and_then(Pid::from_raw) else { return };
    let _ = kill_process_group(group, Signal::STOP);
    let mut queue = queue();
    queue.shells.push(shell);
    queue.has_thread = queue.has_thread
        || thread::Builder::new().name("kill".to_owned()).spawn(kill_waiting).is_ok();
    if !queue.has_thread {
        kill(mem::take(&mut queue.shells));
    }
}

impl Shell {
    fn id(&self) -> Option<i32> {
        self.child.id().map(u32::cast_signed)
    }
}

/// Blocks until all dropped commands are killed. Call it before the program ends.
pub fn wait_for_kills() {
    while queue().has_thread {
        thread::sleep(PAUSE / 10);
    }
}

fn kill_waiting() {
    loop {
        let mut queue = queue();
        let shells = mem::take(&mut queue.shells);
        queue.has_thread = !shells.is_empty();
        drop(queue);
        if shells.is_empty() {
            return;
        }
        kill(shells);
        thread::sleep(PAUSE);
    }
}

fn kill(shells: Vec<Shell>) {
    if has_own_proc() {
        stop_all(&shells).into_iter().for_each(|id| signal(id, Signal::KILL));
    }
}

/// Returns all processes of the commands. It stops them, so that they start no further ones.
fn stop_all(shells: &[Shell]) -> BTreeSet<i32> {
    let marks =
        BTreeSet::from_iter(shells.iter().filter_map(|it| Some(it.mark.as_ref()?.0.as_bytes())));
    let mut found = BTreeSet::from_iter(shells.iter().filter_map(Shell::id));
    let starts = found.iter().filter_map(|id| Some(Process::read(*id)?.started));
    let first_start = starts.min().unwrap_or_default();
    let (mut seen, mut candidates) = (found.clone(), Vec::new());
    for _ in 0..MAX_SEARCHES {
        let before = found.len();
        let new = process_ids().filter(|id| seen.insert(*id)).filter_map(Process::read);
        candidates.extend(new.filter(|it| it.started >= first_start));
        // Parents come first, unless the IDs have wrapped around. The next search mends that.
        candidates.retain(|process| {
            let is_related = process.relatives.iter().any(|id| found.contains(id));
            let belongs = is_related || process.has_mark(&marks);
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

/// Returns the start of a process in clock ticks since the boot, or `None` if it has ended.
pub(super) fn start_of(id: u32) -> Option<u64> {
    let process = Process::read(id.cast_signed()).filter(|_| has_own_proc())?;
    (!process.is_zombie).then_some(process.started)
}

/// Some fields of `/proc/ID/stat`; see proc_pid_stat(5).
struct Process {
    id: i32,
    /// The IDs of its parent, its group and its session.
    relatives: [i32; 3],
    /// Clock ticks since the boot.
    started: u64,
    is_zombie: bool,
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
        let (started, is_zombie) = (fields.get(19)?.parse().ok()?, fields[0] == "Z");
        Some(Self { id, relatives, started, is_zombie })
    }

    fn has_mark(&self, marks: &BTreeSet<&[u8]>) -> bool {
        // The environment of another user's process is not readable.
        let entries = fs::read(format!("/proc/{}/environ", self.id)).unwrap_or_default();
        entries.split(|byte| *byte == 0).any(|entry| marks.contains(entry))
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

    use tokio::io::AsyncReadExt as _;
    use tokio::time::timeout;

    use super::*;
    use crate::shell::{Reach, command, spawn};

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
            let mut running = spawn(command, Reach::Descendants).unwrap();
            let mut output = running.shell().stdout.take().unwrap();
            output.read_u8().await.unwrap();
            drop(running);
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
            spawn(command, Reach::Descendants).unwrap()
        };
        let (first, mut second) = (start(), start());
        drop(first);
        wait_for_kills();
        // This closes the input of `cat`.
        assert!(second.shell().wait().await.unwrap().success());
    }
}
