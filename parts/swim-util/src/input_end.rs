//! The end of a client's input, for the routes of both HTTP listeners that wait.
//!
//! A client such as socat closes its sending half and still reads. The server cannot distinguish it
//! from a client that has gone, so it answers both, and waits for neither.

use tokio::sync::watch;

/// Signals that a client has closed its sending half. The server adds it to each request.
#[derive(Debug, Clone, Default)]
pub struct InputEnd(watch::Sender<bool>);

impl InputEnd {
    /// Records that the input has ended.
    pub fn set(&self) {
        self.0.send_replace(true);
    }

    /// Returns true if the input has ended.
    pub fn is_set(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits until the input has ended.
    pub async fn wait(&self) {
        let _ = self.0.subscribe().wait_for(|has_ended| *has_ended).await;
    }
}
