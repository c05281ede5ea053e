//! Notices that peers reject the certificate of this node, and that no other peer sends anything.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Time in which a member that accepts this node would have sent something.
const SILENCE: Duration = Duration::from_secs(5);
/// Time for which a rejection counts. A node repeats its join within it.
const VALIDITY: Duration = Duration::from_secs(60);

/// The rejections since the last received message.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    is_outdated: AtomicBool,
    /// The times of the first and the last, and the text of the last.
    series: Mutex<Option<(Instant, Instant, String)>>,
}

impl Refusals {
    /// Ends the series, because a message has arrived or the certificate has changed.
    pub(crate) fn clear(&self) {
        self.is_outdated.store(true, Relaxed);
    }

    pub(crate) fn add(&self, text: String) {
        let mut series = self.series.lock().unwrap_or_else(PoisonError::into_inner);
        let (now, is_outdated) = (Instant::now(), self.is_outdated.swap(false, Relaxed));
        let first = series.take().filter(|_| !is_outdated).map_or(now, |(first, ..)| first);
        *series = Some((first, now, text));
    }

    /// Returns the last rejection, if no peer seems to accept this node.
    pub(crate) fn lasting(&self) -> Option<String> {
        let series = self.series.lock().unwrap_or_else(PoisonError::into_inner);
        let (first, last, text) = series.as_ref().filter(|_| !self.is_outdated.load(Relaxed))?;
        (first.elapsed() >= SILENCE && last.elapsed() < VALIDITY).then(|| text.clone())
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rejection_counts_while_nothing_arrives() {
        let refusals = Refusals::default();
        refusals.add("revoked".to_owned());
        assert_eq!(refusals.lasting(), None);
        sleep(SILENCE).await;
        assert_eq!(refusals.lasting().as_deref(), Some("revoked"));
        refusals.clear();
        refusals.add("revoked".to_owned());
        assert_eq!(refusals.lasting(), None, "another peer accepts this node");
        sleep(VALIDITY).await;
        assert_eq!(refusals.lasting(), None);
    }
}
