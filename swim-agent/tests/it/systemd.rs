//! Tests of the notifications for systemd, with a socket in its place.
#![cfg(target_os = "linux")]

use std::fs;
use std::os::unix::net::UnixDatagram;

use rustix::process::Signal;

use crate::common::{Agent, directory, eventually, file, free_port, swim, until};

/// Starts an agent as systemd does. Returns it with the socket for its notifications.
fn supervised(name: &str, args: &[&str]) -> (Agent, UnixDatagram) {
    let path = std::env::temp_dir().join(format!("swim-{}-{name}", std::process::id()));
    let _ = fs::remove_file(&path);
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_nonblocking(true).unwrap();
    let mut command = swim(&["agent", "--bind=127.0.0.1:0", "--http-addr=127.0.0.1:0"]);
    command.args(["--name", name]).args(args).env("NOTIFY_SOCKET", &path);
    command.env("RUNTIME_DIRECTORY", format!("{}:/second", directory(name).display()));
    command.env("WATCHDOG_USEC", "3000000").env_remove("WATCHDOG_PID");
    (Agent::of(name, command), socket)
}

/// Returns the next notification that contains `text`.
fn expect(socket: &UnixDatagram, text: &str) -> String {
    eventually(text, || {
        let mut buffer = [0; 4096];
        let len = socket.recv(&mut buffer).ok()?;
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
fn result_of_a_reload_is_reported() {
    let config = file("notify.toml", "");
    let (agent, socket) = supervised("notify-reload", &["--config", &config]);
    expect(&socket, "STATUS=joined");
    file("notify.toml", "\"bad\\nREADY=1\" = 1\n");
    agent.process.signal(Signal::HUP);
    let status = expect(&socket, "; rejected");
    assert!(status.contains("notify.toml") && status.lines().count() == 1, "{status}");
    let result = concat!(env!("CARGO_TARGET_TMPDIR"), "/notify-reload/reload");
    let result_is = |line| fs::read_to_string(result).is_ok_and(|text| text == line);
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
    assert!(agent.ok(&["query", "env", "--timeout", "30s"]).contains("<>"));
}

#[test]
fn watchdog_is_fed_without_file_descriptors() {
    let (agent, socket) = supervised("notify-shortage", &[]);
    expect(&socket, "WATCHDOG=1");
    crate::shortages::without_descriptors(&agent, || {
        while socket.recv(&mut [0; 4096]).is_ok() {}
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
