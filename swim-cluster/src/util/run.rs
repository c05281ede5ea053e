//! The place of a start among those that have used one data directory.

/// Shows whether another run may have outdated a file. All fields are `None` if the node has started
/// without its stored state.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct Run {
    /// The boot epoch of this start.
    pub epoch: Option<u32>,
    /// That of the start before it, by any release.
    pub former_epoch: Option<u32>,
    /// That of the first start after the last one by a release without records of deploys.
    pub deploys_since: Option<u32>,
}

/// Returns the ID of this boot of the host. Only Linux has one.
pub fn boot_id() -> Option<String> {
    Some(std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?.trim().to_owned())
}
