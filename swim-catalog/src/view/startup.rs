//! Decides when a member that has just started knows the services of the others.

use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::kv::KvError;
use tokio::time::{sleep, timeout};

/// Time after which the catalog answers with the services that it has. The members that had the
/// others may be gone for good.
const MAX_WAIT: Duration = Duration::from_secs(300);
/// The removal of a missing member has no event, so the node is asked again after this time.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The progress of a member in learning the services. It never returns to an earlier phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It has not joined, or still fetches.
    Fetching,
    /// It has restarted, and has found none of its former members. It may be the last one, so it
    /// answers with what it has. It may also be cut off, so an unknown name gets an error.
    Alone,
    /// It has the services of the others, or has given up on them.
    Complete,
}

impl Phase {
    /// Waits for the next phase.
    pub(super) async fn next(self, node: &Node) -> Result<Self, KvError> {
        node.joined().await?;
        let work = async {
            while self == Self::Alone && misses_all_members(node).await? {
                sleep(POLL_INTERVAL).await;
            }
            // Asked before the fetch, because that ends at once without a peer.
            let is_alone = self == Self::Fetching && misses_all_members(node).await?;
            node.kv().synced().await?;
            Ok(if is_alone { Self::Alone } else { Self::Complete })
        };
        timeout(MAX_WAIT, work).await.unwrap_or(Ok(Self::Complete))
    }
}

async fn misses_all_members(node: &Node) -> Result<bool, KvError> {
    let members = node.members();
    // A node that was cut off before its restart may have stored the others as dead.
    let has_failed = members.failed().next().is_some();
    Ok(members.live_count() <= 1 && (has_failed || node.info().await?.members_missing.count > 0))
}
