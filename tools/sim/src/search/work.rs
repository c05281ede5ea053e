//! The commands by which users give their members work.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use swim_kv::{Batch, Replicator};
use swim_node::{NodeCore, RequestId};

use super::schedule::Work;

const NAME: &str = "work";
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of keys of a member. They are few, so that writes replace each other.
const KEYS: u64 = 3;

/// One piece of work.
pub(super) struct Job {
    pub(super) work: Work,
    /// Unique in a run. The payload starts with it.
    pub(super) number: u64,
    /// Metadata and keys of 0 bytes remove the earlier ones.
    pub(super) bytes: usize,
    /// The member that a request is for.
    pub(super) receiver: String,
}

pub(super) fn number_of(payload: &[u8]) -> u64 {
    u64::from_le_bytes(*payload.first_chunk().expect("each payload starts with its number"))
}

impl Job {
    /// The member may refuse the work, and has then promised nothing. Returns the ID of a request.
    pub(super) fn submit(&self, core: &mut NodeCore, now: Instant) -> Option<RequestId> {
        let Self { work, number, bytes, ref receiver } = *self;
        let mut payload = number.to_le_bytes().to_vec();
        payload.resize(bytes.max(payload.len()), 0);
        match work {
            Work::Metadata if bytes == 0 => {
                let _ = core.change_metadata(now, BTreeMap::new(), &[NAME.to_owned()]);
            }
            Work::Metadata => {
                let value = number.to_string() + &"-".repeat(bytes);
                let _ = core.change_metadata(now, [(NAME.to_owned(), value)].into(), &[]);
            }
            Work::Keys => {
                let mut batch = Batch::default();
                match bytes {
                    0 => batch.remove_prefix(NAME),
                    _ => batch.set(format!("{NAME}/{}", number % KEYS), payload),
                }
                core.with_extension(now, |kv: &mut Replicator, cx| kv.write(cx, batch));
            }
            Work::Event => drop(core.send_event(now, NAME.to_owned(), payload)),
            Work::Request => {
                return core.request(now, receiver, (NAME, &payload), REQUEST_TIMEOUT).ok();
            }
        }
        None
    }
}
