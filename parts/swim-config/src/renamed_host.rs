//! Lets the default data directory follow a change of the host name.
//!
//! An agent that is named after its host marks its directory with the machine's ID. If a later one
//! has no directory, it takes over the marked one. Hosts with a shared home have different IDs, so
//! they leave each other's directories alone. Clones may have the same ID, so the agent never takes
//! over the former name.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use swim_cluster::Node;
use swim_cluster::internal::file::{self, Readers};
use swim_cluster::internal::{Arrival, BackgroundFile, Contents, DataDir, IdleDirectory};
use swim_cluster::state::StateError;
use swim_cluster::swim_transport::internal::{blocking, boxed};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

/// The file with the mark. An empty one is no mark.
const MARK_FILE: &str = "machine-id";
/// The mark of a machine without an ID. Such a directory may be that of another host.
const UNKNOWN: &[u8] = b"unknown\n";
/// Longest wait of a start for the search and the move. A network disk is slowest at first.
const DISK_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after a failed attempt of an agent that runs already.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Returns the mark of this machine, which is its ID as described in machine-id(5).
fn own_mark() -> Vec<u8> {
    let is_id = |text: &Vec<u8>| {
        let digits = text.trim_ascii();
        digits.len() == 32 && digits.iter().all(u8::is_ascii_hexdigit)
    };
    let files = ["/etc/machine-id", "/var/lib/dbus/machine-id"];
    files.iter().filter_map(|it| fs::read(it).ok()).find(is_id).unwrap_or_else(|| UNKNOWN.into())
}

/// Moves the directory of a former host name to `own`, unless that exists. If the disk hangs, that
/// goes on in the background, and the node must not access `own` before the returned arrival.
///
/// # Errors
/// The search or the move fails. A start with a new directory would leave the data behind for good.
pub(crate) async fn take_over(
    own: &Path,
    name: String,
    keyring: Option<PathBuf>,
) -> Result<Option<Arrival>, String> {
    let own = own.to_owned();
    run_to_end(move || move_former(&own, &name, &own_mark(), keyring.as_deref())).await
}

/// Returns the result of `attempt` if it comes in time. Otherwise the agent starts, and can no
/// longer end with an error. So the attempt is then repeated until it succeeds.
async fn run_to_end(
    attempt: impl Fn() -> Result<(), String> + Clone + Send + 'static,
) -> Result<Option<Arrival>, String> {
    let start = move || {
        let task = blocking::spawn(&Handle::current(), attempt.clone());
        Box::pin(async move { task.await.map_err(|error| error.to_string())? })
    };
    let mut running = start();
    if let Ok(result) = timeout(DISK_TIMEOUT, &mut running).await {
        return result.map(|()| None);
    }
    let arrival = Arrival::default();
    let awaited = Arc::clone(&arrival);
    tokio::spawn(boxed(async move {
        let mut logged = String::new();
        while let Err(why) = running.await {
            if why != logged {
                error!("{why}; this agent stores nothing meanwhile, and tries again");
                logged = why;
            }
            sleep(RETRY_PAUSE).await;
            running = start();
        }
        arrival.get_or_init(|| ());
    }));
    Ok(Some(awaited))
}

fn move_former(own: &Path, name: &str, mark: &[u8], keyring: Option<&Path>) -> Result<(), String> {
    let former = find_former(own, mark, keyring).map_err(|why| {
        format!("cannot look for the data of a former host name beside {own:?}: {why}")
    })?;
    let Some(former) = former else { return Ok(()) };
    let path = former.path().to_owned();
    former.rename(name, own).map_err(|why| {
        format!("cannot take over the data of the former host name in {path:?}: {why}")
    })?;
    info!("the host has a new name, so the data directory {path:?} is now {own:?}");
    Ok(())
}

/// Returns `None` for a path that has nothing for this agent. Any other error may hide its data, as
/// when a network disk times out.
fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    use io::ErrorKind::{FileTooLarge, IsADirectory, NotADirectory, NotFound, PermissionDenied};
    result.map(Some).or_else(|error| match error.kind() {
        NotFound | NotADirectory | IsADirectory | FileTooLarge | PermissionDenied => Ok(None),
        _ => Err(error),
    })
}

/// Returns the directory to take over, or logs those that are left behind.
fn find_former(
    own: &Path,
    mark: &[u8],
    keyring: Option<&Path>,
) -> io::Result<Option<IdleDirectory>> {
    if if_present(fs::metadata(own))?.is_some() {
        return Ok(None);
    }
    let mut idle = Vec::new();
    for sibling in if_present(fs::read_dir(own.with_file_name("")))?.into_iter().flatten() {
        let path = sibling?.path();
        if if_present(file::read(&path.join(MARK_FILE), 1))?.is_some_and(|it| it == mark) {
            match IdleDirectory::lock(&path) {
                Err(StateError::Io { source, .. }) => _ = if_present(Err::<(), _>(source))?,
                locked => idle.extend(locked.ok()),
            }
        }
    }
    let why = match &idle[..] {
        [] => return Ok(None),
        _ if mark == UNKNOWN => "this machine has no ID",
        [only] if keyring.is_some_and(|it| is_within(it, only.path())) => "it has the keyring",
        [_] => return Ok(idle.pop()),
        _ => "there are several",
    };
    let mut paths = Vec::from_iter(idle.iter().map(IdleDirectory::path));
    paths.sort_unstable();
    warn!(
        "this agent starts with a new data directory, and does not take over that of a former host \
         name because {why}: {paths:?}; to use one with its former name, set `data_dir`"
    );
    Ok(None)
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
    use std::sync::{Mutex, mpsc};

    use super::*;

    fn marked(place: &Path, name: &str, mark: &[u8]) -> PathBuf {
        let path = place.join(name);
        fs::create_dir(&path).unwrap();
        fs::write(path.join(MARK_FILE), mark).unwrap();
        path
    }

    #[tokio::test(start_paused = true)]
    async fn slow_attempt_is_repeated_until_it_succeeds() {
        let (results, received) = mpsc::channel();
        let received = Arc::new(Mutex::new(received));
        let attempt = move || received.lock().unwrap().recv().unwrap();
        results.send(Err("in time".to_owned())).unwrap();
        assert_eq!(run_to_end(attempt.clone()).await, Err("in time".to_owned()));

        let (started, ()) =
            tokio::join!(biased; run_to_end(attempt), tokio::time::advance(DISK_TIMEOUT));
        let arrival = started.unwrap().expect("the agent starts during the search");
        results.send(Err("late".to_owned())).unwrap();
        sleep(RETRY_PAUSE / 2).await;
        assert_eq!(arrival.get(), None);
        results.send(Ok(())).unwrap();
        while arrival.get().is_none() {
            sleep(RETRY_PAUSE).await;
        }
    }

    #[cfg(unix)]
    #[test]
    fn failed_search_starts_no_empty_directory() {
        let place = tempfile::tempdir().unwrap();
        let (own, old) = (place.path().join("new"), marked(place.path(), "old", b"1"));
        let mark = old.join(MARK_FILE);
        fs::remove_file(&mark).unwrap();
        // A loop of links stands for an error of the disk.
        std::os::unix::fs::symlink(&mark, &mark).unwrap();
        assert!(move_former(&own, "new", b"1", None).unwrap_err().starts_with("cannot look"));
        fs::remove_file(&mark).unwrap();
        fs::write(mark, "1").unwrap();
        move_former(&own, "new", b"1", None).unwrap();
        assert!(own.exists() && !old.exists());
    }

    #[test]
    fn only_the_one_idle_marked_directory_is_taken() {
        let place = tempfile::tempdir().unwrap();
        let (place, own) = (place.path(), place.path().join("new"));
        let found = |mark, keyring| {
            find_former(&own, mark, keyring).unwrap().map(|it| it.path().to_owned())
        };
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
