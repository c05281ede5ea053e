//! Lets the default data directory follow a change of the host name.
//!
//! An agent that is named after its host marks its directory with the machine's ID. If a later one
//! has no directory, it takes over the marked one. Hosts with a shared home have different IDs, so
//! they leave each other's directories alone. Clones may have the same ID, so the agent never takes
//! over the former name.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::internal::file::{self, Readers};
use swim_cluster::internal::{BackgroundFile, Contents, DataDir, IdleDirectory};
use swim_cluster::swim_transport::internal::blocking;
use tokio::runtime::Handle;
use tokio::time::timeout;
use tracing::{info, warn};

/// The file with the mark. An empty one is no mark.
const MARK_FILE: &str = "machine-id";
/// The mark of a machine without an ID. Such a directory may be that of another host.
const UNKNOWN: &[u8] = b"unknown\n";
/// Longest wait for each of the test for a directory, its search and its move.
const DISK_TIMEOUT: Duration = Duration::from_secs(30);
const HANGS: &str = "the disk does not respond";

/// Returns the mark of this machine, which is its ID as described in machine-id(5).
fn own_mark() -> Vec<u8> {
    let is_id = |text: &Vec<u8>| {
        let digits = text.trim_ascii();
        digits.len() == 32 && digits.iter().all(u8::is_ascii_hexdigit)
    };
    let files = ["/etc/machine-id", "/var/lib/dbus/machine-id"];
    files.iter().filter_map(|it| fs::read(it).ok()).find(is_id).unwrap_or_else(|| UNKNOWN.into())
}

/// Moves the directory of a former host name to `own`, unless that exists.
///
/// # Errors
/// The search does not end, or the directory cannot be moved. A start without it would leave its
/// data behind for good.
pub(crate) async fn take_over(
    own: &Path,
    name: String,
    keyring: Option<PathBuf>,
) -> Result<(), String> {
    let (runtime, target) = (Handle::current(), own.to_owned());
    // A network disk is slowest at its first access.
    let exists = timeout(DISK_TIMEOUT, blocking::spawn(&runtime, move || target.exists())).await;
    // The node reports a disk that hangs, and starts without it.
    let Ok(Ok(false)) = exists else { return Ok(()) };
    let target = own.to_owned();
    let search =
        blocking::spawn(&runtime, move || find_former(&target, &own_mark(), keyring.as_deref()));
    let Ok(Ok(former)) = timeout(DISK_TIMEOUT, search).await else {
        return Err(format!(
            "cannot look for the data of a former host name beside {own:?}: {HANGS}"
        ));
    };
    let Some(former) = former else { return Ok(()) };
    let (path, target) = (former.path().to_owned(), own.to_owned());
    let moving = blocking::spawn(&runtime, move || former.rename(&name, &target));
    let why = match timeout(DISK_TIMEOUT, moving).await {
        Ok(Ok(Ok(()))) => {
            info!("the host has a new name, so the data directory {path:?} is now {own:?}");
            return Ok(());
        }
        Ok(Ok(Err(error))) => error.to_string(),
        Ok(Err(_)) | Err(_) => HANGS.to_owned(),
    };
    Err(format!("cannot take over the data of the former host name in {path:?}: {why}"))
}

/// Returns the directory to take over, or logs those that are left behind.
fn find_former(own: &Path, mark: &[u8], keyring: Option<&Path>) -> Option<IdleDirectory> {
    if own.exists() {
        return None;
    }
    let siblings = fs::read_dir(own.parent()?).ok()?.flatten().map(|entry| entry.path());
    let marked =
        siblings.filter(|it| file::read(&it.join(MARK_FILE), 1).is_ok_and(|it| it == mark));
    let mut idle = Vec::from_iter(marked.filter_map(|path| IdleDirectory::lock(&path).ok()));
    let why = match &idle[..] {
        [] => return None,
        _ if mark == UNKNOWN => "this machine has no ID",
        [only] if keyring.is_some_and(|it| is_within(it, only.path())) => "it has the keyring",
        [_] => return idle.pop(),
        _ => "there are several",
    };
    let mut paths = Vec::from_iter(idle.iter().map(IdleDirectory::path));
    paths.sort_unstable();
    warn!(
        "this agent starts with a new data directory, and does not take over that of a former host \
         name because {why}: {paths:?}; to use one with its former name, set `data_dir`"
    );
    None
}

fn is_within(file: &Path, directory: &Path) -> bool {
    let [Ok(file), Ok(directory)] = [file, directory].map(fs::canonicalize) else { return false };
    file.starts_with(directory)
}

/// Keeps the directory marked if its path depends on the host name. Otherwise it clears the mark,
/// so that no other agent takes the directory.
pub async fn keep_mark(node: Node, directory: PathBuf, is_named_after_host: bool) {
    let file = BackgroundFile::new(DataDir::of(&node), directory.join(MARK_FILE), Readers::Owner);
    let stored = file.clone().read(1, <[u8]>::to_vec, |_, _| {}).await;
    if stored.is_empty() && !is_named_after_host {
        return;
    }
    let mark = if is_named_after_host { own_mark() } else { Vec::new() };
    file.mark_restored();
    if stored != mark {
        file.mark_outdated();
    }
    loop {
        file.due().await;
        let mark = mark.clone();
        file.save(|| -> Contents { Box::new(|| Ok(mark)) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marked(place: &Path, name: &str, mark: &[u8]) -> PathBuf {
        let path = place.join(name);
        fs::create_dir(&path).unwrap();
        fs::write(path.join(MARK_FILE), mark).unwrap();
        path
    }

    #[cfg(target_os = "linux")]
    #[tokio::test(start_paused = true)]
    async fn slow_search_starts_no_empty_directory() {
        let place = tempfile::tempdir().unwrap();
        let (own, pipe) = (place.path().join("new"), place.path().join("old").join(MARK_FILE));
        fs::create_dir(pipe.parent().unwrap()).unwrap();
        // A child process would hold the locks of other tests for a moment.
        rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
        let hang = async {
            // This returns when the search has opened the pipe.
            let writer = tokio::task::spawn_blocking(|| fs::File::create(pipe)).await;
            tokio::time::advance(DISK_TIMEOUT).await;
            writer
        };
        let (taken, _writer) = tokio::join!(take_over(&own, "new".to_owned(), None), hang);
        assert!(taken.unwrap_err().ends_with(HANGS));
    }

    #[test]
    fn only_the_one_idle_marked_directory_is_taken() {
        let place = tempfile::tempdir().unwrap();
        let (place, own) = (place.path(), place.path().join("new"));
        let found = |mark, keyring| find_former(&own, mark, keyring).map(|it| it.path().to_owned());
        marked(place, "other-host", b"2");
        marked(place, "named", b"");
        marked(place, "without-id", UNKNOWN);
        let running = IdleDirectory::lock(&marked(place, "running", b"1")).unwrap();
        assert_eq!([found(b"1", None), found(UNKNOWN, None)], [None, None]);

        let old = marked(place, "old", b"1");
        assert_eq!(found(b"1", None), Some(old.clone()));
        let keyring = old.join("keyring");
        fs::write(&keyring, "").unwrap();
        assert_eq!(found(b"1", Some(&keyring)), None, "the configuration has its path");
        fs::create_dir(&own).unwrap();
        assert_eq!(found(b"1", None), None, "the agent has a directory");
        fs::remove_dir(&own).unwrap();
        drop(running);
        assert_eq!(found(b"1", None), None, "there are several");
    }
}
