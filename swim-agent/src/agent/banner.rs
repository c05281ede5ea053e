//! The lines that an agent prints on standard output when it is up.

use std::fmt::Display;
use std::io::{self, Write};
use std::time::Duration;

use clap::ValueEnum;
use swim_admin::address::HttpAddr;
use swim_cli::output::printable;
use swim_cluster::Node;
use swim_cluster::swim_transport::internal::blocking;
use swim_config::settings::{Settings, Transport};
use tokio::runtime::Handle;

/// Time between two checks whether other seeds are still silent.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Returns the banner: one `key: value` per line, and `up` at the end. Scripts wait for it.
pub(crate) fn text(
    handle: &Node,
    admin: &[HttpAddr],
    settings: &Settings,
    ports: &[(&str, String)],
) -> String {
    let data_dir = match &settings.data_dir {
        Some(path) => printable(&path.to_string_lossy()).into_owned(),
        None => "none, so this agent stores nothing".to_owned(),
    };
    let lines: [(&str, &dyn Display); 9] = [
        ("swim", &env!("CARGO_PKG_VERSION")),
        ("name", &printable(handle.name())),
        ("bind", &handle.local_addr()),
        ("advertise", &handle.advertise_addr()),
        ("http", admin.first().unwrap_or(&HttpAddr::None)),
        ("data_dir", &data_dir),
        ("encryption", &encryption(settings)),
        ("cluster", &printable(handle.cluster())),
        ("profile", &settings.profile.as_str()),
    ];
    let mut banner = String::new();
    let ports = ports.iter().map(|(key, address)| (*key, address as &dyn Display));
    let further = admin.iter().skip(1).map(|address| ("http", address as &dyn Display));
    for (key, value) in lines.into_iter().chain(further).chain(ports) {
        banner.push_str(&format!("{key}: {value}\n"));
    }
    banner + "up\n"
}

/// Names each means of encryption, with the setting that decides whether plaintext is allowed too.
fn encryption(settings: &Settings) -> String {
    let mut means = Vec::new();
    if settings.keyring_file.is_some() {
        means.push(format!("shared key (sealing = {})", name_of(&settings.sealing)));
    }
    if settings.transport == Transport::Quic {
        means.push(format!("certificates (tls_mode = {})", name_of(&settings.tls_mode)));
    }
    if means.is_empty() { "off".to_owned() } else { means.join(", ") }
}

fn name_of(choice: &impl ValueEnum) -> String {
    choice.to_possible_value().map(|it| it.get_name().to_owned()).unwrap_or_default()
}

/// Prints `ready` as soon as `GET /readyz` responds with 200.
pub(crate) async fn print_when_ready(handle: &Node, waits_for_silent_seeds: bool) {
    let has_silent_seeds = async || handle.info().await.is_ok_and(|it| it.silent_seeds.is_some());
    if waits_for_silent_seeds && handle.joined().await.is_ok() {
        while has_silent_seeds().await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    if handle.joined().await.is_ok() {
        // Nothing waits for this output, because a stopped terminal must not delay the exit.
        drop(blocking::spawn(&Handle::current(), || print("ready\n")));
    }
}

/// Prints to standard output. The agent keeps running if nobody reads it.
pub(crate) fn print(banner: &str) {
    let mut stdout = io::stdout().lock();
    let _ = stdout.write_all(banner.as_bytes()).and_then(|()| stdout.flush());
}
