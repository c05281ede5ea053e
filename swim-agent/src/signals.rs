//! Waits for the signals that stop an agent or reload its configuration.

use std::io;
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

    /// Leaves the signals to [`Signals`] and [`Hangups`], which must exist. An early SIGHUP is sent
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

/// SIGINT and SIGTERM.
#[cfg(unix)]
pub(crate) struct Signals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
}

#[cfg(unix)]
impl Signals {
    /// Takes over the signals. From now on they do not end the process.
    pub(crate) fn new() -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        let interrupt = signal(SignalKind::interrupt())?;
        let terminate = signal(SignalKind::terminate())?;
        Ok(Self { interrupt, terminate })
    }

    /// Waits for the next signal and returns its name.
    pub(crate) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
        }
    }
}

/// The console events that end a process. Service wrappers send one of the first two.
///
/// A logoff is not among them, because services get it whenever any user logs off.
#[cfg(windows)]
pub(crate) struct Signals {
    ctrl_c: tokio::signal::windows::CtrlC,
    ctrl_break: tokio::signal::windows::CtrlBreak,
    close: tokio::signal::windows::CtrlClose,
    shutdown: tokio::signal::windows::CtrlShutdown,
}

#[cfg(windows)]
impl Signals {
    /// Takes over the events. After a close or a shutdown, Windows ends the process in about 5 s.
    pub(crate) fn new() -> io::Result<Self> {
        use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};
        Ok(Self {
            ctrl_c: ctrl_c()?,
            ctrl_break: ctrl_break()?,
            close: ctrl_close()?,
            shutdown: ctrl_shutdown()?,
        })
    }

    /// Waits for the next event and returns its name.
    pub(crate) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.ctrl_c.recv() => "Ctrl-C",
            _ = self.ctrl_break.recv() => "Ctrl-Break",
            _ = self.close.recv() => "console closed",
            _ = self.shutdown.recv() => "system shutdown",
        }
    }
}

/// SIGHUP. On systems other than Unix, it never arrives.
pub(crate) struct Hangups {
    #[cfg(unix)]
    hangup: tokio::signal::unix::Signal,
}

impl Hangups {
    /// Takes over the signal. From now on it does not end the process.
    pub(crate) fn new() -> io::Result<Self> {
        #[cfg(unix)]
        {
            use tokio::signal::unix::{SignalKind, signal};
            Ok(Self { hangup: signal(SignalKind::hangup())? })
        }
        #[cfg(not(unix))]
        Ok(Self {})
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) {
        #[cfg(unix)]
        let came = self.hangup.recv().await.is_some();
        #[cfg(not(unix))]
        let came = false;
        if !came {
            std::future::pending::<()>().await;
        }
    }
}
