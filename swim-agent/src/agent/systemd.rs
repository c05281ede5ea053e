//! Reports the agent's state to systemd, for a unit with `Type=notify`.
//!
//! Without the variable `NOTIFY_SOCKET`, and on other systems than Linux, nothing is sent.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use std::{env, fs};

use swim_admin::routes::reload::ReloadBody;
use swim_cli::output::printable;
use swim_cluster::Node;
use tokio::time;

/// The parts of the line that `systemctl status` shows. Each notification replaces the whole line.
struct Status {
    membership: &'static str,
    last_reload: Option<String>,
}

static STATUS: Mutex<Status> =
    Mutex::new(Status { membership: "joining the cluster", last_reload: None });

/// Reports the start, and then feeds the watchdog as long as the protocol task responds. The
/// watchdog's limit is raised if it would end a pause that the cluster tolerates.
///
/// The start does not wait for the join. systemd would otherwise kill an agent whose seeds are
/// down, and the boot of its host would wait for them.
pub(crate) async fn supervise(node: Node) {
    send_status("READY=1\n", |_| {});
    let report_join = async {
        if node.joined().await.is_ok() {
            send_status("", |status| status.membership = "joined the cluster");
        }
    };
    let feed_watchdog = async {
        let Some(limit) = watchdog_limit() else { return };
        let interval = limit / 3;
        while let Ok(info) = node.info().await {
            // A pause can begin just before a message is due, and the agent needs time to resume.
            let needed = info.tolerate_pause + 2 * interval;
            if needed > limit {
                notify(&format!("WATCHDOG_USEC={}\nWATCHDOG=1", needed.as_micros()));
            } else {
                notify("WATCHDOG=1");
            }
            time::sleep(interval).await;
        }
    };
    tokio::join!(report_join, feed_watchdog);
}

/// Reports the result of a reload: the settings that need a restart, or why it was rejected.
///
/// systemd has no notification for a rejected reload. So the unit's `ExecReload` waits for a line
/// in the file `reload` of its first `RuntimeDirectory`, and fails unless that line is `ok`.
pub(crate) fn report_reload(result: &Result<ReloadBody, String>) {
    let (text, line) = describe_reload(result);
    send_status("", |status| status.last_reload = Some(text));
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

/// Changes the status, and sends it after the other `lines` of a notification.
fn send_status(lines: &str, change: impl FnOnce(&mut Status)) {
    let mut status = STATUS.lock().unwrap_or_else(PoisonError::into_inner);
    change(&mut status);
    let reload = status.last_reload.as_ref().map(|text| format!("; {}", printable(text)));
    notify(&format!("{lines}STATUS={}{}", status.membership, reload.unwrap_or_default()));
}

/// Reports that the agent has begun to stop.
pub(crate) fn report_stop() {
    notify("STOPPING=1\nSTATUS=leaving the cluster");
}

#[cfg(target_os = "linux")]
fn notify(message: &str) {
    if let Some(address) = env::var_os("NOTIFY_SOCKET")
        && let Err(error) = send(&address, message)
    {
        tracing::warn!("cannot notify systemd at NOTIFY_SOCKET: {error}");
    }
}

/// Sends on a socket that stays open. `sd_notify` opens one for each message, so the watchdog would
/// kill an agent that is short of file descriptors.
#[cfg(target_os = "linux")]
fn send(address: &std::ffi::OsStr, message: &str) -> std::io::Result<usize> {
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::{SocketAddr, UnixDatagram};
    use std::sync::OnceLock;

    static SOCKET: OnceLock<UnixDatagram> = OnceLock::new();
    let socket = match SOCKET.get() {
        Some(socket) => socket,
        None => UnixDatagram::unbound().map(|socket| SOCKET.get_or_init(|| socket))?,
    };
    let address = match address.as_encoded_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(address)?,
    };
    socket.send_to_addr(format!("{message}\n").as_bytes(), &address)
}

#[cfg(target_os = "linux")]
fn watchdog_limit() -> Option<Duration> {
    sd_notify::watchdog_enabled().filter(|limit| !limit.is_zero())
}

#[cfg(not(target_os = "linux"))]
fn notify(_message: &str) {}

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
