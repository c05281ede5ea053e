//! Tests of the notifications and the log for systemd, with a socket and a file in its place.
#![cfg(target_os = "linux")]

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixDatagram;
use std::panic::catch_unwind;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::common::{
    Agent, directory, eventually, file, free_port, path_of, socket_path, swim, until,
};

type NotifySocket = tempfile::NamedTempFile<UnixDatagram>;

fn notify_socket() -> NotifySocket {
    let (path, _) = socket_path();
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_nonblocking(true).unwrap();
    NotifySocket::from_parts(socket, path)
}

/// Starts an agent as systemd does. Returns it with the socket for its notifications.
fn supervised(name: &str, args: &[&str]) -> (Agent, NotifySocket) {
    let socket = notify_socket();
    let mut command = swim(&["agent", "--bind=127.0.0.1:0", "--http-addr=127.0.0.1:0"]);
    command.args(["--name", name]).args(args).env("NOTIFY_SOCKET", socket.path());
    command.env("RUNTIME_DIRECTORY", format!("{}:/second", directory(name).display()));
    command.env("WATCHDOG_USEC", "3000000");
    (Agent::of(name, command), socket)
}

/// Returns the next notification that contains `text`.
fn expect(socket: &NotifySocket, text: &str) -> String {
    eventually(text, || {
        let mut buffer = [0; 4096];
        let len = socket.as_file().recv(&mut buffer).ok()?;
        Some(String::from_utf8_lossy(&buffer[..len]).into_owned()).filter(|it| it.contains(text))
    })
}

#[test]
fn start_is_reported_before_the_join() {
    let seed = format!("127.0.0.1:{}", free_port());
    let (agent, socket) = supervised("notify-start", &["--join", &seed]);
    assert!(expect(&socket, "READY=1").contains("STATUS=joining"));
    expect(&socket, "WATCHDOG=1");
    expect(&socket, "WATCHDOG=1");
    let _seed = Agent::start("seed", &["--bind", &seed]);
    expect(&socket, "STATUS=joined");
    agent.process.signal(Signal::TERM);
    expect(&socket, "STOPPING=1");
}

#[test]
fn full_socket_delays_only_the_notifications() {
    let socket = notify_socket();
    let other_service = || {
        let sender = UnixDatagram::unbound().unwrap();
        sender.set_nonblocking(true).unwrap();
        sender.send_to(b"OTHER=1", socket.path())
    };
    while other_service().is_ok() {}
    let config = file("notify-full.toml", "");
    let mut command = swim(&["agent", "--bind=127.0.0.1:0", "--http-addr=127.0.0.1:0"]);
    command.args(["--name", "a", "--config", &config]).env("NOTIFY_SOCKET", socket.path());
    let agent = Agent::of("a", command);
    agent.until_log("cannot notify systemd");
    // The reasons for which this file is rejected do not fit into one message.
    let keys = ["data_dir", "tls_ca", "tls_cert", "tls_key", "tls_crl", "keyring_file"];
    let long = "/ä".repeat(400);
    fs::write(&config, keys.map(|key| format!("{key} = '{long}'\n")).concat()).unwrap();
    assert!(agent.run(&["reload"]).stderr.len() > 4_096);
    let message = expect(&socket, "READY=1");
    assert!(message.contains("rejected the new") && message.len() < 4_096, "{message}");
}

#[test]
fn watchdog_is_raised_and_never_lowered() {
    for (pause, message) in [("1m", "WATCHDOG_USEC=62000000\nWATCHDOG=1\n"), ("0s", "WATCHDOG=1\n")]
    {
        let (_agent, socket) = supervised(&format!("notify-{pause}"), &["--tolerate-pause", pause]);
        assert_eq!(expect(&socket, "WATCHDOG"), message);
    }
}

/// Returns a command whose standard error is a file, which `JOURNAL_STREAM` names or not.
fn with_journal(args: &[&str], log: &Path, is_named: bool) -> Command {
    let file = fs::File::create(log).unwrap();
    let stream = file.metadata().unwrap();
    let name = format!("{}:{}", stream.dev(), stream.ino() + u64::from(!is_named));
    let mut command = swim(args);
    command.env("JOURNAL_STREAM", name).stdout(Stdio::null()).stderr(file);
    command
}

#[test]
fn only_the_journal_gets_priorities() {
    let log = directory("journal-error").join("log");
    for (is_named, start) in [(true, "<3>error: "), (false, "error: ")] {
        with_journal(&["agent", "--config=/missing.toml"], &log, is_named).status().unwrap();
        assert!(fs::read_to_string(&log).unwrap().starts_with(start));
    }
}

#[test]
fn handler_cannot_set_a_priority() {
    let log = directory("journal-handler").join("log");
    let seed = Agent::start("seed", &[]);
    let join = format!("--join={}", seed.json(&["info"])["address"].as_str().unwrap());
    let handler = "--event-handler=member-join=echo '<0>forged' >&2; exit 1";
    let args = ["agent", "--bind=127.0.0.1:0", "--http-addr=none", &join, handler];
    let mut agent = with_journal(&args, &log, true).spawn().unwrap();
    let line = |part| {
        let text = fs::read_to_string(&log).unwrap();
        text.lines().find(|line| line.contains(part)).map(str::to_owned)
    };
    let lines = catch_unwind(|| ["WARN", "wrote: <0>forged"].map(|it| eventually(it, || line(it))));
    agent.kill().and_then(|()| agent.wait()).unwrap();
    let [warning, output] = lines.unwrap();
    assert!(warning.starts_with("<4>2") && output.starts_with("<6>2"), "{warning}\n{output}");
}

#[test]
fn result_of_a_reload_is_reported() {
    let config = file("notify.toml", "");
    let (agent, socket) = supervised("notify-reload", &["--config", &config]);
    expect(&socket, "STATUS=joined");
    file("notify.toml", "\"bad\\nREADY=1\" = 1\n");
    agent.process.signal(Signal::HUP);
    let status = expect(&socket, "; rejected");
    assert!(status.contains("notify.toml") && status.lines().count() == 1, "{status}");
    let result = path_of("notify-reload/reload");
    let result_is = |line| fs::read_to_string(&result).is_ok_and(|text| text == line);
    until("the unit can read the rejection", || result_is("rejected\n"));
    file("notify.toml", "max_members = 9\n");
    agent.process.signal(Signal::HUP);
    assert!(expect(&socket, "; reloaded").contains("need a restart: max_members"));
    until("the unit can read the success", || result_is("ok\n"));
}

#[test]
fn handlers_do_not_inherit_the_socket() {
    let handler = "--event-handler=query:env=echo \"<$NOTIFY_SOCKET$WATCHDOG_USEC>\"";
    let (agent, _socket) = supervised("notify-handler", &[handler]);
    assert!(agent.ok(&["query", "env", "--timeout", "60s"]).contains("<>"));
}

#[test]
fn watchdog_is_fed_without_file_descriptors() {
    let (agent, socket) = supervised("notify-shortage", &[]);
    expect(&socket, "WATCHDOG=1");
    crate::shortages::without_descriptors(&agent, || {
        while socket.as_file().recv(&mut [0; 4096]).is_ok() {}
        expect(&socket, "WATCHDOG=1");
    });
}

#[test]
fn status_shows_both_join_and_reload() {
    let seed = format!("127.0.0.1:{}", free_port());
    let (agent, socket) =
        supervised("notify-both", &["--join", &seed, "--config", &file("notify-both.toml", "")]);
    expect(&socket, "READY=1");
    agent.process.signal(Signal::HUP);
    assert!(expect(&socket, "reloaded").contains("STATUS=joining"));
    let _seed = Agent::start("seed", &["--bind", &seed]);
    assert!(expect(&socket, "STATUS=joined").contains("reloaded"));
}
