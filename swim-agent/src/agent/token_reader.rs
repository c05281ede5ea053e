//! Reads the token files again when a request asks for it.
//!
//! The reading has a thread of its own, and there is at most one. A disk that hangs thus stops
//! neither requests nor reloads.

use swim_admin::{Access, Rereading};
use swim_cli::output::printable;
use swim_cluster::swim_transport::internal::blocking;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tracing::warn;

use crate::settings::Settings;
use crate::settings::tokens::TokenFiles;

/// Gives the tokens, and the warnings.
type Reading = blocking::Task<(TokenFiles, Vec<String>)>;

pub(super) struct TokenReader {
    requests: Rereading,
    /// The reading under way, and the tokens from before it.
    reading: Option<(Reading, TokenFiles)>,
    /// Those of the last reading, which are not repeated.
    warnings: Vec<String>,
}

impl TokenReader {
    /// Makes the listeners ask for readings.
    pub(super) fn new(access: &watch::Sender<Access>) -> Self {
        let requests = Rereading::default();
        access.send_modify(|access| access.rereading = Some(requests.clone()));
        Self { requests, reading: None, warnings: Vec::new() }
    }

    /// Returns the tokens of the next reading. Apply them, and call [`finish`](Self::finish).
    /// Cancel safe.
    pub(super) async fn next(&mut self, applied: &Settings) -> TokenFiles {
        if self.reading.is_none() {
            self.requests.wanted().await;
            let files = applied.token_files();
            let task = blocking::try_spawn(&Handle::current(), move || files.read_again());
            // Without a thread, a later request tries again.
            self.reading = task.ok().map(|task| (task, applied.token_files()));
        }
        let known = applied.token_files();
        let Some((task, before)) = &mut self.reading else { return known };
        // A reload that has changed the tokens meanwhile has the newer ones.
        let read = task.await.ok().filter(|_| *before == known);
        self.reading = None;
        let Some((files, warnings)) = read else { return known };
        for warning in warnings.iter().filter(|it| !self.warnings.contains(it)) {
            warn!("{}", printable(warning));
        }
        self.warnings = warnings;
        files
    }

    pub(super) fn finish(&self) {
        self.requests.finish();
    }
}
