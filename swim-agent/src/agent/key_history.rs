//! Completes the history of a keyring file that was replaced while the agent was down.

use std::io;
use std::path::{Path, PathBuf};

use swim_cluster::Node;
use swim_cluster::internal::KeyHistory;
use swim_cluster::keys::{KeyId, write_private};
use swim_cluster::swim_transport::internal::blocking;
use tokio::runtime::Handle;

/// Records the primary key of the start once the node has met a member, and is ready. Until then it
/// may be wrong, and `swim init` must be able to restore the former one.
pub(super) async fn confirm(node: Node, keyring: PathBuf, primary: KeyId) {
    if node.watch().wait_for(|members| members.live_count() > 1).await.is_err() {
        return;
    }
    // That member may have got the same wrong key.
    if node.joined().await.is_err() {
        return;
    }
    let recorded = blocking::try_spawn(&Handle::current(), move || record(&keyring, primary));
    if let Ok(task) = recorded
        && let Ok(Err(error)) = task.await
    {
        tracing::debug!("cannot write the history of the keyring: {error}");
    }
}

/// Creates no history, and leaves one alone that a rotation has written since the start.
fn record(keyring: &Path, primary: KeyId) -> io::Result<()> {
    let history = KeyHistory::read(keyring)?;
    if history.latest().is_none() || history.contains(primary) {
        return Ok(());
    }
    write_private(&KeyHistory::path(keyring), history.followed_by([primary]).to_text().as_bytes())
}
