//! The commands by which users give their members work.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use swim_core::UserQuery;
use swim_kv::{Batch, Replicator};
use swim_node::{NodeCore, RequestError, RequestId};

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

/// Work whose result comes later.
pub(super) enum Submitted {
    Event,
    Request(Result<RequestId, RequestError>),
}

pub(super) fn number_of(payload: &[u8]) -> u64 {
    u64::from_le_bytes(*payload.first_chunk().expect("each payload starts with its number"))
}

impl Job {
    /// The member may refuse a write or an event, and has then promised nothing.
    pub(super) fn submit(&self, core: &mut NodeCore, now: Instant) -> Option<Submitted> {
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
                if bytes == 0 {
                    batch.remove_prefix(NAME);
                } else {
                    batch.set(format!("{NAME}/{}", number % KEYS), payload);
                    // So each further write removes a single key.
                    batch.remove_prefix(format!("{NAME}/last/"));
                    batch.set(format!("{NAME}/last/{number}"), []);
                }
                core.with_extension(now, |kv: &mut Replicator, cx| kv.write(cx, batch));
            }
            Work::Event => {
                return core
                    .send_event(now, NAME.to_owned(), payload)
                    .is_ok()
                    .then_some(Submitted::Event);
            }
            Work::Query => {
                let query = UserQuery { payload, timeout: REQUEST_TIMEOUT, ..UserQuery::new(NAME) };
                return core.start_query(now, query).is_ok().then_some(Submitted::Event);
            }
            Work::Request => {
                let sent = core.request(now, receiver, (NAME, &payload), REQUEST_TIMEOUT);
                return Some(Submitted::Request(sent));
            }
        }
        None
    }
}
