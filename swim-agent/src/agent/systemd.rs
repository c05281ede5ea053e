//! Reports the agent's state to systemd, for a unit with `Type=notify`.
//!
//! Without the variable `NOTIFY_SOCKET`, and on other systems than Linux, nothing is sent.

mod socket;

use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use std::{env, fs};

use swim_admin::routes::reload::ReloadBody;
use swim_cli::output::printable;
use swim_cluster::Node;
use tokio::time;

use socket::notify;

/// The parts of the line that `systemctl status` shows. Each notification replaces the whole line.
struct Status {
    membership: &'static str,
    last_reload: Option<String>,
}

static STATUS: Mutex<Status> =
    Mutex::new(Status { membership: "joining the cluster", last_reload: None });

/// Reports the start, and then feeds the watchdog as long as the protocol task responds. The
/// watchdog's limit is raised if it would end a pause that the cluster tolerates. It is never
/// lowered, and `WatchdogSec=0` keeps the watchdog off.
///
/// The start does not wait for the join. systemd would otherwise kill an agent whose seeds are
/// down, and the boot of its host would wait for them.
pub(crate) async fn supervise(node: Node) {
    send_status(&[("READY", "1")], |_| {});
    let report_join = async {
        if node.joined().await.is_ok() {
            send_status(&[], |status| status.membership = "joined the cluster");
        }
    };
    let feed_watchdog = async {
        let Some(limit) = watchdog_limit() else { return };
        let interval = limit / 3;
        while let Ok(info) = node.info().await {
            // A pause can begin just before a message is due, and the agent needs time to resume.
            let needed = info.tolerate_pause + 2 * interval;
            if needed > limit {
                notify(&[("WATCHDOG_USEC", &needed.as_micros().to_string()), ("WATCHDOG", "1")]);
            } else {
                notify(&[("WATCHDOG", "1")]);
            }
            time::sleep(interval).await;
        }
    };
    tokio::join!(report_join, feed_watchdog, socket::repeat_unsent());
}

/// Reports the result of a reload: the settings that need a restart, or why it was rejected.
///
/// systemd has no notification for a rejected reload. So the unit's `ExecReload` waits for a line
/// in the file `reload` of its first `RuntimeDirectory`, and fails unless that line is `ok`.
pub(crate) fn report_reload(result: &Result<ReloadBody, String>) {
    let (text, line) = describe_reload(result);
    send_status(&[], |status| status.last_reload = Some(text));
    if env::var_os("NOTIFY_SOCKET").is_some()
        && let Some(directories) = env::var_os("RUNTIME_DIRECTORY")
        && let Some(directory) = env::split_paths(&directories).next()
    {
        let path = directory.join("reload");
        // The directory is in memory, so this does not block.
        if let Err(error) = fs::write(&path, line) {
            tracing::warn!("cannot write the result of the reload to {path:?}: {error}");
        }
    }
}

/// Returns the text for the status, and the line for `ExecReload`.
fn describe_reload(result: &Result<ReloadBody, String>) -> (String, &'static str) {
    let body = match result {
        Ok(body) => body,
        Err(why) => return (format!("rejected the new configuration: {why}"), "rejected\n"),
    };
    let mut text = "reloaded the configuration".to_owned();
    if !body.needs_restart.is_empty() {
        text = format!("{text}; these changes need a restart: {}", body.needs_restart.join(", "));
    }
    match &body.refused {
        Some(why) => (format!("{text}; {why}"), "rejected\n"),
        None => (text, "ok\n"),
    }
}

/// Changes the status, and sends it after the `other` variables of a notification.
fn send_status(other: &[(&'static str, &str)], change: impl FnOnce(&mut Status)) {
    let mut status = STATUS.lock().unwrap_or_else(PoisonError::into_inner);
    change(&mut status);
    let reload = status.last_reload.as_ref().map(|text| format!("; {}", printable(text)));
    let line = format!("{}{}", status.membership, reload.unwrap_or_default());
    notify(&[other, &[("STATUS", &line)]].concat());
}

/// Reports that the agent has begun to stop.
pub(crate) fn report_stop() {
    notify(&[("STOPPING", "1"), ("STATUS", "leaving the cluster")]);
}

/// Asks for this much time to stop, also if the unit's `TimeoutStopSec` is shorter.
pub(crate) fn extend_stop(time: Duration) {
    notify(&[("EXTEND_TIMEOUT_USEC", &time.as_micros().to_string())]);
}

#[cfg(target_os = "linux")]
fn watchdog_limit() -> Option<Duration> {
    sd_notify::watchdog_enabled().filter(|limit| !limit.is_zero())
}

#[cfg(not(target_os = "linux"))]
fn watchdog_limit() -> Option<Duration> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_certificate_fails_a_reload_that_applied_the_rest() {
        let (file, applied, warnings) = Default::default();
        let (needs_restart, refused) =
            (vec!["bind".to_owned()], Some("the certificate stays".to_owned()));
        let (text, line) =
            describe_reload(&Ok(ReloadBody { file, applied, needs_restart, warnings, refused }));
        assert_eq!(
            text,
            "reloaded the configuration; these changes need a restart: bind; \
             the certificate stays"
        );
        assert_eq!(line, "rejected\n");
    }
}
