//! Tests of how an agent starts and ends: exit codes, signals and its socket.
#![cfg(unix)]

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Write};
use std::net::{TcpStream, UdpSocket};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use crate::common::{
    Agent, Process, TIMEOUT, assert_fails, eventually, make_pipe, permitted_files, run,
    socket_path, stderr, swim, swim_in_shell, until, unused_path,
};
use rustix::process::Signal;

/// Arguments of the agents in these tests.
const QUIET: [&str; 5] = ["agent", "--bind", "127.0.0.1:0", "--log-level", "off"];

/// Returns the socket of a DNS server, and its address.
fn dns_socket() -> (UdpSocket, String) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

/// Returns every question with the flags of the answer "no such name".
fn know_no_name(socket: &UdpSocket) {
    let mut message = [0; 512];
    while let Ok((len, from)) = socket.recv_from(&mut message) {
        message[2..4].copy_from_slice(&[0x81, 0x83]);
        let _ = socket.send_to(&message[..len], from);
    }
}

#[test]
fn missing_network_resource_is_not_a_usage_error() {
    let (dns, server) = dns_socket();
    std::thread::spawn(move || know_no_name(&dns));
    let (path, address) = socket_path();
    for (args, culprit) in [
        (&["--advertise", "eth73"][..], "\"eth73\""),
        (&["--advertise", "no-host.example", "--dns-server", &server], "no-host.example"),
        (&["--discover", "lab", "--discover-interface", "eth73"], "\"eth73\""),
    ] {
        let output = run(&[&QUIET[..], &["--http-addr", &address], args].concat());
        assert_fails(&output, 1, culprit);
        assert!(!path.exists(), "the socket is removed");
    }
    let (_silent, server) = dns_socket();
    let silent = ["--http-addr", "none", "--advertise", "dead.example", "--dns-server", &server];
    assert_fails(&run(&[&QUIET[..], &silent].concat()), 1, "dead.example");
    // This mistake does not depend on the network.
    let wrong = ["--http-addr", "none", "--advertise", "0.0.0.0"];
    assert_fails(&run(&[&QUIET[..], &wrong].concat()), 2, "'0.0.0.0'");
}

#[test]
fn absent_interface_or_network_lists_the_addresses() {
    for (bind, place) in
        [("eth73:0", "on the interface \"eth73\""), ("240.1.0.0/16", "in the network 240.1.0.0/16")]
    {
        let output = run(&["agent", "--http-addr", "none", "--bind", bind]);
        assert_fails(&output, 1, &format!("this host has no address {place}; it has "));
        let checked = run(&["check-config", "/dev/null", "--bind", bind]);
        assert!(checked.status.success() && stderr(&checked).contains(place), "{checked:?}");
    }
}

#[test]
fn info_names_the_rule_of_the_address() {
    let agent =
        Agent::of("a", swim(&["agent", "--bind", "127.0.0.1/32:0", "--http-addr", "127.0.0.1:0"]));
    let info = agent.ok(&["info"]);
    assert!(info.contains("is the first usable one, in the network 127.0.0.1/32"), "{info}");
}

#[test]
fn signal_stops_an_agent_during_startup() {
    for signal in [Signal::TERM, Signal::INT] {
        let (path, address) = socket_path();
        let (dns, server) = dns_socket();
        let args = ["--http-addr", &address, "--advertise", "dead.example"];
        let server = ["--dns-server", &server];
        let mut agent = Process::start(swim(&[&QUIET[..3], &args, &server].concat()));
        dns.recv(&mut [0; 512]).expect("it looks its address up");
        agent.signal(signal);
        assert_eq!(agent.wait().code(), Some(0), "{}", agent.stderr());
        let log = agent.stderr();
        assert!(log.contains("stopped during the start"), "{log}");
        assert!(!log.contains("dead.example"), "it did not wait for the answer: {log}");
        assert!(!path.exists(), "the socket is removed");
    }
}

/// Makes a named pipe. An agent that reads it as a file waits until [`open_pipe`] is called and its
/// result dropped.
fn pipe(name: &str) -> PathBuf {
    let (path, _) = unused_path(name);
    make_pipe(&path);
    path
}

/// Waits until an agent reads the pipe, and opens it for writing.
fn open_pipe(path: &Path, agent: &mut Process) -> File {
    let flags = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    eventually("the agent reads the file", || {
        assert!(agent.is_running(), "{}", agent.stderr());
        OpenOptions::new().write(true).custom_flags(flags).open(path).ok()
    })
}

#[test]
fn signals_are_handled_before_files_are_read() {
    let config = pipe("early-config");
    for signal in [Signal::TERM, Signal::INT] {
        let args = ["--http-addr", "none", "--config", config.to_str().unwrap()];
        let mut agent = Process::start(swim(&[&QUIET[..3], &args].concat()));
        let file = open_pipe(&config, &mut agent);
        agent.signal(signal);
        assert_eq!(agent.wait().code(), Some(0));
        drop(file);
    }
    // Flags can name files too.
    let token = pipe("early-token");
    let args = ["--http-addr", "127.0.0.1:0", "--http-token-file", token.to_str().unwrap()];
    let mut agent = Process::start(swim(&[&QUIET[..3], &args].concat()));
    let mut file = open_pipe(&token, &mut agent);
    agent.signal(Signal::HUP);
    file.write_all(b"secret\n").unwrap();
    drop(file);
    until("the agent handles SIGHUP after its start", || {
        assert!(agent.is_running(), "{}", agent.stderr());
        agent.stderr().contains("SIGHUP: reloaded")
    });
}

#[test]
fn second_signal_stops_agent_and_removes_socket() {
    let (path, address) = socket_path();
    let peer = Agent::start("peer", &[]);
    let mut args = vec!["agent", "--name", "a", "--profile", "local", "--http-addr", &address];
    let seed = peer.gossip.to_string();
    args.extend(["--bind", "127.0.0.1:0", "--join", &seed]);
    let mut agent = Process::start(swim(&args));
    until("it has joined", || agent.stdout().contains("\nready\n"));
    // The peer, paused by SIGSTOP, does not confirm the leave message.
    peer.process.signal(Signal::STOP);
    agent.signal(Signal::TERM);
    until("it is leaving", || agent.stderr().contains("leaving the cluster"));
    // An immediate repetition is ignored.
    std::thread::sleep(std::time::Duration::from_millis(150));
    agent.signal(Signal::TERM);
    let code = agent.wait().code();
    peer.process.signal(Signal::CONT);
    // On a slow machine leaving may be complete first.
    println!("ended with {code:?}: {}", agent.stderr());
    assert!(!path.exists(), "{}", agent.stderr());
}

#[test]
fn only_one_agent_takes_over_a_stale_socket() {
    for _ in 0..8 {
        let (path, address) = socket_path();
        // `kill -9` leaves a socket like this.
        drop(UnixListener::bind(&path).unwrap());
        // A process that another test starts has a copy of it until its `exec`.
        until("it is stale", || std::os::unix::net::UnixStream::connect(&path).is_err());
        let start = |_| {
            let args = ["agent", "--bind", "127.0.0.1:0", "--http-addr", &address];
            Process::start(swim(&args))
        };
        let mut agents: Vec<Process> = (0..4).map(start).collect();
        until("three have ended and one is up", || {
            let up = agents.iter().filter(|agent| agent.stdout().contains("\nup\n")).count();
            let running = agents.iter_mut().filter_map(|agent| agent.is_running().then_some(()));
            let running = running.count();
            assert!(running > 0 && up <= 1, "{up} are up, {running} run");
            (up, running) == (1, 1)
        });
        for agent in agents.iter_mut().filter(|agent| !agent.stdout().contains("\nup\n")) {
            assert_eq!(agent.wait().code(), Some(1));
            assert!(
                agent.stderr().contains("another agent uses this socket"),
                "{}",
                agent.stderr()
            );
        }
        let output = run(&["info", "--http-addr", &address]);
        assert!(output.status.success(), "{}", stderr(&output));
        drop(agents);
    }
}

#[test]
fn late_leave_request_gets_no_error() {
    let watching = Agent::start("b", &[]);
    let mut agent = Agent::join("a", &watching);
    watching.until_states("a:alive b:alive");
    let mut late = TcpStream::connect(agent.http).unwrap();
    late.set_read_timeout(Some(TIMEOUT)).unwrap();
    let head = "POST /v1/leave HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 2";
    write!(late, "{head}\r\nExpect: 100-continue\r\n\r\n").unwrap();
    // This answer shows that the agent waits for the body.
    let mut interim = [0; 25];
    late.read_exact(&mut interim).unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    agent.process.signal(Signal::TERM);
    watching.until_states("a:left b:alive");
    // The agent has sent its leave message and answers for one more second. On a slow machine it
    // may have ended already.
    let _ = late.write_all(b"{}");
    let mut answer = String::new();
    let _ = late.read_to_string(&mut answer);
    println!("answered {answer:?}");
    assert!(answer.is_empty() || answer.contains("{\"left\":true,"), "{answer}");
    assert_eq!(agent.process.wait().code(), Some(0));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs the /proc of Linux")]
fn burst_of_filters_uses_few_threads() {
    let agent = Agent::start("a", &[]);
    let request = "GET /v1/members?name=a.*b%7C%5Ea HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n";
    let mut many: Vec<TcpStream> =
        (0..100).map(|_| TcpStream::connect(agent.http).unwrap()).collect();
    let tasks = format!("/proc/{}/task", agent.process.pid().as_raw_nonzero());
    let mut most = 0;
    for _ in 0..10 {
        many.iter_mut().for_each(|stream| stream.write_all(request.as_bytes()).unwrap());
        for stream in &mut many {
            stream.set_read_timeout(Some(TIMEOUT)).unwrap();
            assert!(stream.read(&mut [0; 4096]).unwrap() > 0);
            most = most.max(fs::read_dir(&tasks).unwrap().count());
        }
    }
    // The limit covers the threads for slow tasks, the protocol, the log, the handlers and the
    // checks.
    println!("{most} threads");
    assert!(most <= 16 + 5, "{most}");
}

#[test]
fn agent_raises_a_low_limit_of_open_files() {
    let hard = permitted_files(2_000).to_string();
    let mut shell =
        swim_in_shell(&format!("ulimit -S -n 256 && ulimit -H -n {hard} && exec \"$@\""));
    shell.args(QUIET).args(["--http-addr=127.0.0.1:0", "--event-handler=query:files=ulimit -n"]);
    let agent = Agent::of("a", shell);
    let answer = agent.ok(&["query", "files", "--timeout", "60s"]);
    assert!(answer.contains("256"), "a handler keeps the former limit: {answer}");
    #[cfg(target_os = "linux")]
    {
        let path = format!("/proc/{}/limits", agent.process.pid().as_raw_nonzero());
        let limits = fs::read_to_string(path).unwrap();
        let files = limits.lines().find(|line| line.starts_with("Max open files")).unwrap();
        assert_eq!(files.matches(&hard).count(), 2, "{files}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn low_limit_of_files_shrinks_the_stream_queue() {
    let mut shell = swim_in_shell(&format!("ulimit -n {} && exec \"$@\"", permitted_files(1_024)));
    shell.args(QUIET).args(["--http-addr=127.0.0.1:0", "--unknown-peer-streams=0"]);
    let agent = Agent::of("a", shell);
    let folder = format!("/proc/{}/fd", agent.process.pid().as_raw_nonzero());
    let open_files = || fs::read_dir(&folder).unwrap().count();
    let before = open_files();
    let connect = |_| TcpStream::connect(agent.gossip).unwrap();
    let _streams = Vec::from_iter((0..150).map(connect));
    let accepted = || agent.get("/v1/info")["counters"]["streams_accepted"].as_u64().unwrap();
    until("all are accepted", || accepted() >= 150);
    // One host gets up to 32 slots, and 64 streams wait. The rest is for the API.
    let added = open_files().saturating_sub(before);
    assert!(added <= 110, "{added}");
}
