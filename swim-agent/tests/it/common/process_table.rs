//! Looks up processes that are no children of the test.
//!
//! A zombie has ended, although it takes signals. It stays for ever in a container whose process 1
//! reaps nothing.

use std::fs;

use rustix::process::{Pid, test_kill_process, test_kill_process_group};

struct Entry {
    pid: Pid,
    parent: Option<Pid>,
    group: Option<Pid>,
    is_zombie: bool,
}

/// Returns the processes in the `/proc` of Linux, and none on other systems.
fn entries() -> impl Iterator<Item = Entry> {
    let id = |text: &str| Pid::from_raw(text.parse().ok().filter(|id| *id > 0)?);
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(move |folder| {
        let pid = id(folder.file_name().to_str()?)?;
        // The process may have ended.
        let stat = fs::read_to_string(folder.path().join("stat")).ok()?;
        let (_name, fields) = stat.rsplit_once(") ")?;
        let fields: Vec<&str> = fields.split(' ').collect();
        let is_zombie = fields[0] == "Z";
        Some(Entry { pid, parent: id(fields[1]), group: id(fields[2]), is_zombie })
    })
}

/// Returns the children of a process on Linux, with its zombies.
pub(crate) fn children(parent: Pid) -> Vec<Pid> {
    entries().filter(|it| it.parent == Some(parent)).map(|it| it.pid).collect()
}

pub(crate) fn has_ended(pid: Pid) -> bool {
    test_kill_process(pid).is_err() || entries().any(|it| it.pid == pid && it.is_zombie)
}

pub(crate) fn has_group_ended(group: Pid) -> bool {
    let members: Vec<_> = entries().filter(|it| it.group == Some(group)).collect();
    let are_zombies = !members.is_empty() && members.iter().all(|it| it.is_zombie);
    are_zombies || test_kill_process_group(group).is_err()
}
