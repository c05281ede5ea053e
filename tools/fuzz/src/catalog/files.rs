//! Replaces and damages the files of a catalog between two of its starts.

use std::path::{Path, PathBuf};
use std::{env, fs, io, process};

use crate::source::Source;

const FILES: [&str; 3] = ["services.json", "services.extended.json", "reports.jsonl"];

/// The services after the next start, compared with those before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Expectation {
    Same,
    OneLoss,
    Anything,
}

/// A temporary directory.
pub(super) struct DataDir {
    path: PathBuf,
    /// Whether the files have the catalog's own layout, by which it finds the intact entries.
    has_own_layout: bool,
}

impl DataDir {
    pub(super) fn new() -> Self {
        // The catalog syncs each write, which takes milliseconds on a disk.
        for parent in [PathBuf::from("/dev/shm"), env::temp_dir()] {
            for number in 0_u32.. {
                let path = parent.join(format!("swim-fuzz-{}-{number}", process::id()));
                match fs::create_dir(&path) {
                    Ok(()) => return Self { path, has_own_layout: true },
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                    Err(_) => break,
                }
            }
        }
        panic!("no temporary directory");
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Applies a step. `so_far` is the result of the earlier steps since the last start.
    pub(super) fn change(&mut self, (kind, rest): (u8, &[u8]), so_far: Expectation) -> Expectation {
        match kind {
            b'0'..=b'2' => {
                let path = self.path.join(FILES[usize::from(kind - b'0')]);
                fs::write(path, rest).expect("a working disk");
                self.has_own_layout = false;
                Expectation::Anything
            }
            b'D' => self.damage(&mut Source::new(rest), so_far),
            _ => so_far,
        }
    }

    fn damage(&mut self, source: &mut Source<'_>, so_far: Expectation) -> Expectation {
        let path = self.path.join(source.choose(&FILES));
        let mut bytes = fs::read(&path).unwrap_or_default();
        let at = 255 * source.below(255) + source.below(255);
        let Some(at) = at.checked_rem(bytes.len()) else { return so_far };
        let kind = source.below(4);
        match kind {
            // No JSON has this byte, so the damage cannot pass for an edit.
            0 => bytes[at] = 0xff,
            1 => bytes.truncate(at),
            2 => bytes[at] = source.byte(),
            _ => drop(bytes.splice(at..at, source.rest().iter().copied())),
        }
        fs::write(path, bytes).expect("a working disk");
        self.has_own_layout &= kind == 0 && so_far == Expectation::Same;
        if self.has_own_layout { Expectation::OneLoss } else { Expectation::Anything }
    }
}

impl Drop for DataDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}
