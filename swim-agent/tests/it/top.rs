//! Tests of `swim top` and `swim info` in a terminal of their own.
#![cfg(unix)]

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::num::NonZero;
use std::os::fd::OwnedFd;
use std::process::{Command, ExitStatus};
use std::sync::{Arc, Mutex};
use std::thread;

use crate::common::{Agent, KILLED_IS_SILENT, assert_fails, eventually, free_port, text, until};
use process_wrap::std::{ChildWrapper, CommandWrap, ProcessSession};
use rustix::fs::{Mode, OFlags};
use rustix::process::Signal;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Action, LocalModes, Termios, Winsize, tcflow, tcgetattr, tcsetwinsize};
use serde_json::json;

/// Command in a terminal, and the contents of the screen.
struct Screen {
    child: Box<dyn ChildWrapper>,
    keys: File,
    /// The command's end of the terminal, which shows the terminal's modes.
    line: OwnedFd,
    before: Termios,
    shown: Arc<Mutex<vt100::Parser>>,
}

impl Screen {
    fn start(mut command: Command, (width, height): (u16, u16)) -> Self {
        let ours = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a terminal");
        grantpt(&ours).and_then(|()| unlockpt(&ours)).expect("it is ours");
        let name = ptsname(&ours, Vec::new()).expect("it has a name");
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let line = rustix::fs::open(name, flags, Mode::empty()).expect("it opens");
        let size = Winsize { ws_row: height, ws_col: width, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&line, size).expect("it takes a size");
        let before = tcgetattr(&line).expect("it has modes");
        let side = || line.try_clone().expect("its descriptor can be copied");
        command.stdin(side()).stdout(side()).stderr(side());
        // In the session of the tests, the command would take its size from the user's `/dev/tty`.
        let child = CommandWrap::from(command).wrap(ProcessSession).spawn();
        let some = |size| NonZero::new(size).expect("a terminal has a size");
        let shown = Arc::new(Mutex::new(vt100::Parser::new(some(height), some(width), 0)));
        let keys = File::from(ours);
        let mut output = keys.try_clone().expect("its descriptor can be copied");
        let parser = Arc::clone(&shown);
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(read @ 1..) = output.read(&mut bytes) {
                parser.lock().expect("no reader has panicked").process(&bytes[..read]);
            }
        });
        Self { child: child.expect("the command starts").into_inner(), keys, line, before, shown }
    }

    fn top(agent: &Agent, size: (u16, u16)) -> Self {
        Self::start(agent.command(&["top"]), size)
    }

    fn text(&self) -> String {
        self.shown.lock().expect("no reader has panicked").screen().contents()
    }

    fn until(&self, shows: &str) {
        until(&format!("the screen shows {shows:?}"), || self.text().contains(shows));
    }

    fn has_colors(&self) -> bool {
        let shown = self.shown.lock().expect("no reader has panicked");
        let (height, width) = shown.screen().size();
        let mut cells = (0..height.get()).flat_map(|y| (0..width.get()).map(move |x| (y, x)));
        cells.any(|(y, x)| {
            let cell = shown.screen().cell(y, x).expect("it is on the screen");
            cell.fgcolor() != vt100::Color::Default || cell.bgcolor() != vt100::Color::Default
        })
    }

    /// Waits until `top` shows new events of `agent`.
    fn until_events_are_shown(&self, agent: &Agent) {
        until("events are shown", || {
            agent.ok(&["event", "noted"]);
            self.text().contains("user       noted")
        });
    }

    fn press(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).expect("it takes keys");
    }

    fn signal(&self, signal: Signal) {
        self.child.signal(signal.as_raw()).expect("it runs");
    }

    /// Waits until the command has ended, and checks that it has restored the terminal.
    fn ended(&mut self) -> ExitStatus {
        let status = eventually("it ends", || self.child.try_wait().expect("its state is known"));
        let after = tcgetattr(&self.line).expect("it has modes");
        assert_eq!(local_modes(&after), local_modes(&self.before));
        assert!(after.local_modes.contains(LocalModes::ECHO | LocalModes::ICANON));
        assert_eq!(after.input_modes, self.before.input_modes);
        until("the screen is given back", || {
            let shown = self.shown.lock().expect("no reader has panicked");
            !shown.screen().alternate_screen() && !shown.screen().hide_cursor()
        });
        status
    }
}

/// Leaves out `PENDIN`, which is no setting: macOS sets it when a terminal returns from raw mode.
fn local_modes(modes: &Termios) -> LocalModes {
    modes.local_modes - LocalModes::PENDIN
}

impl Drop for Screen {
    fn drop(&mut self) {
        // The command may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if thread::panicking() {
            eprintln!("--- screen of {}:\n{}", self.child.id(), self.text());
        }
    }
}

#[test]
fn top_follows_the_cluster_and_restores_the_terminal() {
    let seed = Agent::start("n1", &["--meta", "role=db"]);
    let mut screen = Screen::top(&seed, (120, 30));
    screen.until("1 alive  0 suspect");
    screen.until("role=db");
    screen.until_events_are_shown(&seed);
    let mut other = Agent::join("n2", &seed);
    screen.until("2 alive");
    screen.until("joined     n2");
    // Rates need two answers.
    until("rates are shown", || {
        screen.text().contains("per s: out ") && !screen.text().contains("out - ")
    });
    other.process.kill();
    screen.until("died       n2");
    screen.press("s\x1b[B\r");
    screen.until("incarnation");
    screen.press("e");
    screen.until("Events, the latest first");
    screen.press("?");
    screen.until("sort by the next column");
    screen.press("?/n1\r");
    screen.until("1 of 2 with n1");
    screen.press("q");
    assert!(screen.ended().success());
}

/// Returns the first word of each row of the table in `output`.
fn first_column(output: &str) -> Vec<&str> {
    let rows = output.lines().skip_while(|line| !line.starts_with("NAME ")).skip(1);
    rows.map_while(|row| row.split_whitespace().next()).collect()
}

#[test]
fn top_members_and_info_show_trouble_first() {
    let [a, b, _c, mut d] = Agent::group(["a", "b", "c", "d"], &[]);
    let problems = || {
        let info = a.ok(&["info"]);
        let first_line = info.lines().next().expect("a line");
        first_line.strip_prefix("problems").expect("the label").trim().to_owned()
    };
    let screen = Screen::top(&a, (100, 24));
    screen.until("OK: all 4 members alive");
    b.ok(&["leave"]);
    screen.until("OK: all 3 members alive");
    until("a graceful leave is no problem", || problems() == "none");

    d.process.kill();
    until("top shows the dead member first", || {
        let shown = screen.text();
        shown.starts_with("TROUBLE: 1 member dead") && first_column(&shown) == ["d", "a", "c", "b"]
    });
    until("info shows it first", || problems() == "1 member dead");
    until("members shows it first", || first_column(&a.ok(&["members"])) == ["d", "a", "c", "b"]);

    let json = a.json(&["members"]);
    let members = json["members"].as_array().expect("an array of members");
    let names: Vec<_> = members.iter().map(|member| text(&member["name"])).collect();
    assert_eq!(names, ["a", "b", "c", "d"], "JSON is sorted by name");
    let incarnation = text(&members[3]["incarnation"]);
    assert!(!a.ok(&["members"]).contains(&incarnation));
    assert!(a.ok(&["members", "--incarnations"]).contains(&incarnation));
}

#[test]
fn failing_service_check_is_in_the_headline() {
    let agent = Agent::start("a", &[]);
    agent.ok(&["service", "add", "web", "--port=80", "--id=web-1", "--check-ttl=1h"]);
    agent.ok(&["service", "fail", "web-1"]);
    let screen = Screen::top(&agent, (100, 24));
    screen.until("TROUBLE: 1 service instance failing");
    agent.ok(&["service", "pass", "web-1"]);
    screen.until("OK: this agent is the only live member");
}

#[test]
fn member_details_show_a_growing_history() {
    let [seed, mut other] = Agent::group(["n1", "n2"], &[KILLED_IS_SILENT]);
    let mut screen = Screen::top(&seed, (140, 40));
    screen.until("2 alive");
    screen.press("\x1b[B\r");
    screen.until("no events");
    other.process.kill();
    screen.until("died          n2 (went silent, suspected by n1)");
    screen.until("pinged ");
    // The agent is gone, but the history of the member is still shown.
    drop(seed);
    screen.until("no answer from");
    screen.until("died          n2");
    screen.press("q");
    assert!(screen.ended().success());
}

#[test]
fn info_on_a_terminal_fits_one_screen() {
    let agent = Agent::start("n1", &[]);
    let screen = Screen::start(agent.command(&["info"]), (80, 24));
    screen.until("swim info --explain shows all");
    let text = screen.text();
    assert!(text.starts_with("problems") && text.contains("encryption is off"), "{text}");
    assert!(!text.contains("outside") && agent.ok(&["info"]).contains("\noutside "), "{text}");
}

#[test]
#[cfg(feature = "catalog")]
fn crashed_instance_is_counted_and_named() {
    let [a, b, mut c] = Agent::group(["a", "b", "c"], &[]);
    for agent in [&a, &b, &c] {
        agent.ok(&["service", "add", "web", "--port=80"]);
    }
    c.ok(&["service", "add", "db", "--port=5432"]);
    let top = Screen::top(&a, (80, 24));
    top.until("3/3");
    top.until("0 of 4 instances");
    c.process.kill();
    top.until("2/3      c       critical");
    top.until("2 of 4 instances");
    let on_terminal = |command| Screen::start(a.command(&[command]), (80, 24));
    on_terminal("services").until("web      web  c");
    assert!(!a.ok(&["services"]).contains("web      web  c"), "a pipe gets only lost services");
    let info = on_terminal("info");
    info.until("1 member dead (c; see `swim info c`)");
    info.until("(db; see `swim services db`)");
}

#[test]
#[cfg(feature = "catalog")]
fn tables_fit_80_columns() {
    let agent =
        Agent::start("web-1", &["--meta=role=frontend", "--meta=zone=eu-central-1a-rack-7"]);
    agent.ok(&["service", "add", "storefront", "--port=8080", "--check-ttl=1h"]);
    agent.ok(&["service", "fail", "storefront", "--output=the database refuses connections"]);
    agent.ok(&["kv", "set", &"k".repeat(60), "a value of several words"]);
    until("it has failed", || agent.ok(&["services"]).contains("connections"));
    for (command, last_word) in [
        (&["members"][..], "rack-7"),
        (&["services"], "connections"),
        (&["kv", "list", "--prefix=k"], "words"),
    ] {
        let screen = Screen::start(agent.command(command), (80, 24));
        screen.until(last_word);
        // The text joins the lines that the terminal has broken.
        let shown = screen.text();
        assert!(shown.lines().all(|line| line.chars().count() <= 80), "{shown}");
        assert_eq!(agent.ok(command).lines().count(), 2, "a pipe gets one line for each row");
    }
}

#[test]
fn data_of_a_frozen_agent_is_marked() {
    let agent = Agent::start("n1", &[]);
    let screen = Screen::top(&agent, (100, 24));
    screen.until("OK: ");
    agent.process.signal(Signal::STOP);
    screen.until("the data below is outdated");
    agent.process.signal(Signal::CONT);
    screen.until("OK: ");
}

#[test]
fn every_exit_restores_the_terminal() {
    let agent = Agent::start("n1", &[]);
    for out in ["\x1b", "q", "\x03"] {
        let mut screen = Screen::top(&agent, (40, 10));
        screen.until("1 alive");
        screen.press(out);
        assert!(screen.ended().success(), "{out:?}");
    }
    for signal in [Signal::TERM, Signal::INT, Signal::HUP] {
        let mut screen = Screen::top(&agent, (40, 10));
        screen.until("1 alive");
        screen.signal(signal);
        assert!(screen.ended().success(), "{signal:?}");
    }
}

#[test]
fn stuck_terminal_does_not_prevent_exit() {
    let agent = Agent::start("n1", &[]);
    let mut screen = Screen::top(&agent, (250, 100));
    screen.until("1 alive");
    // From here on, each write to the terminal blocks.
    tcflow(&screen.line, Action::OOff).expect("its output can be suspended");
    screen.press(&"?".repeat(200));
    screen.signal(Signal::TERM);
    let status = eventually("it ends", || screen.child.try_wait().expect("its state is known"));
    assert!(status.success(), "{status}");
    let after = tcgetattr(&screen.line).expect("it has modes");
    assert_eq!(local_modes(&after), local_modes(&screen.before));
}

#[test]
fn lost_agent_is_reported_and_reconnected() {
    let port = free_port();
    let address = format!("127.0.0.1:{port}");
    let start = |name: &str| {
        let args = ["agent", "--name", name, "--profile", "local", "--bind", "127.0.0.1:0"];
        Agent::of(name, crate::common::swim(&[&args[..], &["--http-addr", &address]].concat()))
    };
    let mut first = start("n1");
    let mut screen = Screen::top(&first, (100, 24));
    screen.until("1 alive");
    first.process.kill();
    screen.until("no answer from 127.0.0.1");
    screen.until("trying again: Connection refused");
    let second = start("n2");
    screen.until("n2  cluster swim");
    until("the warning is gone", || !screen.text().contains("no answer"));
    // The stream of events is open again too.
    screen.until_events_are_shown(&second);
    let _third = Agent::join("n3", &second);
    screen.until("joined     n3");
    screen.press("q");
    assert!(screen.ended().success());
}

/// Returns an answer with `count` members, as an agent sends it.
fn members(count: usize) -> String {
    let of = |at: usize| {
        json!({
            "name": format!("n{at:05}"), "address": "127.0.0.1:1", "state": "alive",
            "incarnation": "7", "metadata": {"role": "db", "zone": "a"}, "last_update": "T",
            "age_ms": at, "last_seen_ms": at, "round_trip_ms": 0.2, "standby": false,
            "paths": {"datagram": null, "stream": null},
        })
    };
    json!({ "members": (0..count).map(of).collect::<Vec<_>>() }).to_string()
}

/// Starts a fake agent and returns its address. `answer` gets the requested path and the ID of the
/// last event that was read.
fn fake_agent(mut answer: impl FnMut(&str, Option<&str>) -> String + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it is bound").to_string();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            let head = BufReader::new(stream.try_clone().expect("a descriptor")).lines();
            let head = head.map_while(Result::ok).take_while(|line| !line.is_empty());
            let head: Vec<_> = head.collect();
            let path = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
            let last = head.iter().find_map(|line| line.strip_prefix("last-event-id: "));
            let body = answer(path, last);
            let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n", body.len());
            // The client may have closed the connection.
            let _ = write!(stream, "{head}Connection: close\r\n\r\n{body}");
        }
    });
    address
}

/// Starts a fake agent with fixed answers and without events.
fn fake_idle_agent(info: String, members: String) -> String {
    fake_agent(move |path, _| match path {
        "/v1/info" => info.clone(),
        "/v1/members" => members.clone(),
        _ => String::new(),
    })
}

#[test]
#[cfg(feature = "catalog")]
fn failing_service_is_on_the_first_screen() {
    let [a, b] = Agent::group(["a", "b"], &[]);
    b.ok(&["service", "add", "shop", "--port=80", "--tag=v\u{202e}2", "--check-ttl=1h"]);
    let mut screen = Screen::top(&a, (100, 24));
    screen.until("starting");
    b.ok(&["service", "fail", "shop", "--output=disk full"]);
    screen.until(r"critical  127.0.0.1:80  v\u{202e}2  ttl: disk full");
    screen.until("shop on b  starting -> critical");
    screen.press("v\r");
    screen.until("critical     shop  127.0.0.1:80");
    screen.press("q");
    assert!(screen.ended().success());
}

#[test]
fn interrupted_stream_resumes_after_the_last_event() {
    let info = Agent::start("n1", &[]).ok(&["info", "--format", "json"]);
    // Three equal events within a millisecond. The stream breaks off before the end of the third.
    let user_event = "data: {\"type\":\"user\",\"name\":\"deploy\",\"payload\":\"v42\",\"origin\":\"n1\",\
                \"ltime\":\"1\",\"time\":\"2026-01-01T00:00:00.000Z\"}\n";
    let whole = |id: usize| format!("{user_event}id: 1a-{id}\n\n");
    let parts = [format!("{}:\n\n{}{user_event}", whole(0), whole(1)), whole(2)];
    let address = fake_agent(move |path, last| match (path, last) {
        ("/v1/info", _) => info.clone(),
        ("/v1/members", _) => members(1),
        (path, None) if path.starts_with("/v1/events?") => parts[0].clone(),
        (path, Some("1a-1")) if path.starts_with("/v1/events?") => parts[1].clone(),
        _ => String::new(),
    });
    let mut screen =
        Screen::start(crate::common::swim(&["top", "--http-addr", &address]), (100, 24));
    let shown = || screen.text().matches("user       deploy  by n1: v42").count();
    until("all are shown", || shown() == 3);
    screen.press("q");
    assert!(screen.ended().success());
}

#[test]
fn ten_thousand_members_fit_on_a_small_screen() {
    let info = Agent::start("n1", &[]).ok(&["info", "--format", "json"]);
    let address = fake_idle_agent(info, members(10_000));
    let mut screen =
        Screen::start(crate::common::swim(&["top", "--http-addr", &address]), (40, 10));
    screen.until("n00002");
    screen.until("(3 of 10000 rows)");
    screen.press("\x1b[F");
    screen.until("n09999");
    screen.press("/n0777\r");
    screen.until("10 of 10000 with n0777");
    screen.until("n07777");
    screen.press("q");
    assert!(screen.ended().success());
}

#[test]
fn server_that_is_no_agent_is_reported() {
    let address = fake_idle_agent("{}".to_owned(), members(0));
    let mut screen =
        Screen::start(crate::common::swim(&["top", "--http-addr", &address]), (160, 24));
    assert_eq!(screen.ended().code(), Some(1));
    screen.until("is not that of a swim agent");
}

#[test]
fn names_are_escaped_and_no_color_is_respected() {
    let agent = Agent::start("a\x1b[2Jb\u{202e}c", &[]);
    for (no_color, colors) in [("", true), ("1", false)] {
        let mut command = agent.command(&["top"]);
        command.env("NO_COLOR", no_color);
        let mut screen = Screen::start(command, (100, 24));
        screen.until(r"a\u{1b}[2Jb\u{202e}c");
        screen.until("alive");
        assert_eq!(screen.has_colors(), colors);
        screen.press("q");
        assert!(screen.ended().success());
    }
}

#[test]
fn missing_terminal_or_agent_is_reported() {
    let agent = Agent::start("n1", &[]);
    assert_fails(&agent.run(&["top"]), 2, "swim members --watch");
    assert_fails(&agent.run(&["top", "--format", "json"]), 2, "swim members --watch");
    assert_fails(&agent.run(&["top", "--colour"]), 2, "'--colour'");
    let address = format!("127.0.0.1:{}", free_port());
    let mut screen =
        Screen::start(crate::common::swim(&["top", "--http-addr", &address]), (160, 24));
    assert_eq!(screen.ended().code(), Some(3));
    screen.until(&format!("error: no agent at {address}"));
}
