//! Reports the agent's state to systemd, for a unit with `Type=notify`.
//!
//! Without the variable `NOTIFY_SOCKET`, and on other systems than Linux, nothing is sent.

use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use swim_cli::output::printable;
use swim_cluster::Node;
use tokio::time;

/// Reports the start, and then feeds the watchdog as long as the protocol task responds.
///
/// The start does not wait for the join. systemd would otherwise kill an agent whose seeds are
/// down, and the boot of its host would wait for them.
pub(crate) async fn supervise(node: Node) {
    notify("READY=1\nSTATUS=joining the cluster");
    let report_join = async {
        if node.joined().await.is_ok() {
            set_status("joined the cluster");
        }
    };
    let feed_watchdog = async {
        let Some(limit) = watchdog_limit() else { return };
        while node.info().await.is_ok() {
            notify("WATCHDOG=1");
            time::sleep(limit / 3).await;
        }
    };
    tokio::join!(report_join, feed_watchdog);
}

/// Reports the result of a reload: the settings that need a restart, or why it was rejected.
///
/// systemd has no notification for a rejected reload. So the unit's `ExecReload` waits for a line
/// in the file `reload` of its `RuntimeDirectory`, and fails unless that line is `ok`.
pub(crate) fn report_reload(result: Result<&[String], &String>) {
    let status = match result {
        Ok([]) => "reloaded the configuration".to_owned(),
        Ok(keys) => {
            format!("reloaded the configuration; these changes need a restart: {}", keys.join(", "))
        }
        Err(why) => format!("rejected the new configuration: {why}"),
    };
    set_status(&status);
    if env::var_os("NOTIFY_SOCKET").is_some()
        && let Some(directory) = env::var_os("RUNTIME_DIRECTORY")
    {
        let path = Path::new(&directory).join("reload");
        // The directory is in memory, so this does not block.
        if let Err(error) = fs::write(&path, if result.is_ok() { "ok\n" } else { "rejected\n" }) {
            tracing::warn!("cannot write the result of the reload to {path:?}: {error}");
        }
    }
}

/// Sets the line that `systemctl status` shows.
fn set_status(text: &str) {
    notify(&format!("STATUS={}", printable(text)));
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
