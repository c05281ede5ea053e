//! Handles the signals that arrive before the agent has started.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// The signals of an agent that has no runtime yet. It may be reading files for a long time.
///
/// SIGINT and SIGTERM end the process with exit code 0. SIGHUP waits until the agent has started.
#[derive(Default)]
pub(crate) struct EarlySignals {
    is_early: Arc<AtomicBool>,
    has_hangup: Arc<AtomicBool>,
}

impl EarlySignals {
    /// Takes over the signals. If that fails, they keep their default actions.
    pub(crate) fn handle(&self) {
        self.is_early.store(true, SeqCst);
        #[cfg(unix)]
        {
            use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
            use signal_hook::flag::{register, register_conditional_shutdown};
            let _ = register(SIGHUP, Arc::clone(&self.has_hangup));
            for signal in [SIGINT, SIGTERM] {
                let _ = register_conditional_shutdown(signal, 0, Arc::clone(&self.is_early));
            }
        }
    }

    /// Leaves the signals to `Signals` and `Hangups`, which must exist. An early SIGHUP is sent
    /// again.
    pub(crate) fn finish(self) {
        self.is_early.store(false, SeqCst);
        if self.has_hangup.load(SeqCst) {
            #[cfg(unix)]
            {
                use rustix::process::{Signal, getpid, kill_process};
                // A process may always signal itself.
                let _ = kill_process(getpid(), Signal::HUP);
            }
        }
    }
}
