//! Lets requests ask for a new reading of the token files, so that a new token works at once.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// Age of the last reading after which a request asks for a new one.
const MAX_AGE: Duration = Duration::from_secs(5);
/// Time in which requests wait for one reading. Later ones use the known tokens at once, so a disk
/// that hangs delays only the first.
const MAX_WAIT: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy)]
enum State {
    Read(Instant),
    Wanted(Instant),
}

/// The link between the listeners and the reader of the files. Clones share it.
#[derive(Debug, Clone)]
pub struct Rereading(watch::Sender<State>);

impl Default for Rereading {
    fn default() -> Self {
        Self(watch::Sender::new(State::Read(Instant::now())))
    }
}

impl Rereading {
    /// Waits until a request wants a reading. Cancel safe.
    pub async fn wanted(&self) {
        // This cannot fail while the sender exists.
        let _ = self.0.subscribe().wait_for(|state| matches!(state, State::Wanted(_))).await;
    }

    /// Lets the waiting requests go on, also after a reading that has failed.
    pub fn finish(&self) {
        self.0.send_replace(State::Read(Instant::now()));
    }

    /// Asks for a reading if the last one is too old.
    pub(super) fn request(&self) {
        self.0.send_if_modified(|state| {
            let is_old = matches!(*state, State::Read(at) if at.elapsed() > MAX_AGE);
            if is_old {
                *state = State::Wanted(Instant::now());
            }
            is_old
        });
    }

    /// Waits for the reading that is wanted, if there is one.
    pub(super) async fn wait(&self) {
        let State::Wanted(since) = *self.0.borrow() else { return };
        let mut states = self.0.subscribe();
        let read = states.wait_for(|state| matches!(state, State::Read(_)));
        let _ = timeout_at(since + MAX_WAIT, read).await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_request_renews_an_old_reading() {
        let files = Rereading::default();
        sleep(MAX_AGE).await;
        files.request();
        sleep(MAX_AGE).await;
        assert!(files.wanted().now_or_never().is_none());
        files.request();
        let start = Instant::now();
        tokio::join!(files.wait(), files.wanted().map(|()| files.finish()));
        assert_eq!(start.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn hanging_reading_delays_requests_only_once() {
        let files = Rereading::default();
        for expected in [MAX_WAIT, Duration::ZERO] {
            sleep(2 * MAX_AGE).await;
            let start = Instant::now();
            files.request();
            files.wait().await;
            assert_eq!(start.elapsed(), expected);
        }
    }
}
