//! The limit of open files of this process.

/// Raises the limit to `wanted`, as far as the system allows. Returns how many of them may be open.
#[cfg(unix)]
pub fn allow(wanted: usize) -> usize {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let (wanted, mut limit) = (wanted as u64, getrlimit(Resource::Nofile));
    if limit.current.is_some_and(|current| current < wanted) {
        limit.current = Some(limit.maximum.map_or(wanted, |maximum| maximum.min(wanted)));
        // The lower limit then counts.
        let _ = setrlimit(Resource::Nofile, limit);
    }
    getrlimit(Resource::Nofile).current.map_or(wanted, |current| current.min(wanted)) as usize
}

/// Returns `wanted`, because Windows has no such limit.
#[cfg(not(unix))]
pub fn allow(wanted: usize) -> usize {
    wanted
}
