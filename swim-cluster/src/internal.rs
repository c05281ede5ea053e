//! Utilities that the crates above this one share with it. They are not part of the public API.

pub use crate::diagnostics::info::Unready;
pub use crate::diagnostics::shortage::ShortageLog;
pub use crate::discovery::musl;
pub use crate::driver::address::DEFAULT_PORT;
pub use crate::driver::address::host::host_name;
#[cfg(feature = "kv")]
pub use crate::driver::{
    knowledge::{Cause, Doubt, Knowledge, Progress},
    kv_view::KvView,
};
#[cfg(feature = "seal")]
pub use crate::keys::{
    history::KeyHistory, install_order::InstallOrder, invitation_mark::invitation_mark,
    local_keys::ReadKeys,
};
#[cfg(feature = "kv")]
pub use crate::kv::lasting_keys::LastingKeys;
#[cfg(feature = "kv")]
pub use crate::kv::stored::{OpeningKeys, StoreError, StoredKeys};
pub use crate::node::queries::send_event_after_join;
pub use crate::state::background_file::{BackgroundFile, Contents};
pub use crate::state::data_dir::{Arrival, DataDir};
pub use crate::state::event_record::EventRecord;
pub use crate::state::rename::IdleDirectory;
pub use crate::state::store::check_path;
pub use crate::util::{file, lock, run};
