//! Runs the batches on a thread, so that a signal ends the command at once and with its summary.

use std::io::IsTerminal as _;
use std::{fs, io, thread};

use tokio::sync::oneshot;

use crate::output::failure::{Failure, cannot};
use crate::signals::{Hangups, Signals};

/// Returns true if the command must outlive its terminal, as under `nohup`. Only Linux shows the
/// ignored signals, but `nohup` never leaves the output on a terminal.
fn ignores_hangups() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    match mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok()) {
        Some(mask) => mask & 1 == 1,
        None => !io::stdout().is_terminal(),
    }
}

/// Runs `work` on another thread, and waits for its end or for a signal.
///
/// # Errors
/// That of `work`, or the name of the signal followed by `effect`.
pub(crate) fn until_signal(
    effect: &str,
    work: impl FnOnce() -> Result<(), Failure> + Send + 'static,
) -> Result<(), Failure> {
    let failed = cannot("start the batches");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(failed)?.block_on(async {
        let mut signals = Signals::new().map_err(failed)?;
        let mut hangups = (!ignores_hangups()).then(Hangups::new).transpose().map_err(failed)?;
        let hangup = async {
            hangups.as_mut()?.next().await;
            Some("SIGHUP")
        };
        let (sender, result) = oneshot::channel();
        thread::Builder::new().spawn(move || drop(sender.send(work()))).map_err(failed)?;
        let signal = tokio::select! {
            result = result => return result.map_err(cannot("finish the batches"))?,
            signal = signals.next() => signal,
            Some(signal) = hangup => signal,
        };
        Err(Failure::Failed(format!("{signal}: {effect}")))
    })
}
