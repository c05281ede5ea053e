//! Tests that no command waits much longer than it was asked to.
#![cfg(unix)]

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::net::UnixListener;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::common::{Agent, assert_fails, free_port, run, socket_path, stdout};

/// Runs all commands that take a time, and checks that each fails soon with this cause.
fn assert_all_give_up(address: &str, cause: &str) {
    thread::scope(|scope| {
        for args in [
            &["ready", "--wait", "100ms"][..],
            &["query", "q", "--timeout", "100ms"],
            &["reachability", "--timeout", "100ms"],
        ] {
            scope.spawn(move || {
                let start = Instant::now();
                assert_fails(&run(&[args, &["--http-addr", address]].concat()), 3, cause);
                // The usual limits of a request are 10 s and more.
                assert!(start.elapsed() < Duration::from_secs(9), "{args:?}");
            });
        }
    });
}

/// Starts a server that sends `start`, and then `repeated` without end.
fn slow_server(start: &'static str, repeated: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            thread::spawn(move || {
                let _ = stream.read(&mut [0; 4096]);
                let mut text = start;
                while stream.write_all(text.as_bytes()).is_ok() {
                    text = repeated;
                    thread::sleep(Duration::from_millis(50));
                }
            });
        }
    });
    address
}

#[test]
fn frozen_agent_does_not_prolong_the_wait() {
    let agent = Agent::start("a", &[]);
    agent.process.signal(Signal::STOP);
    assert_all_give_up(&agent.http.to_string(), "does not answer");
}

#[test]
fn trickling_header_does_not_prolong_the_wait() {
    assert_all_give_up(&slow_server("HTTP/1.1 200 OK\r\nx: ", "x"), "does not answer");
}

#[test]
fn unfinished_body_does_not_prolong_the_wait() {
    let head = "HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\n";
    for repeated in ["", "\n"] {
        assert_all_give_up(&slow_server(head, repeated), "in time: frozen or overloaded?");
    }
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn full_accept_queue_does_not_prolong_the_wait() {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    // A queue of length 0 holds one connection.
    let listener = socket.listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    let _queued = std::net::TcpStream::connect(address).unwrap();
    assert_all_give_up(&address.to_string(), "accepted no connection in time");

    let (path, address) = socket_path();
    let socket = tokio::net::UnixSocket::new_stream().unwrap();
    socket.bind(&path).unwrap();
    let _listener = socket.listen(0).unwrap();
    let _queued = std::os::unix::net::UnixStream::connect(&path).unwrap();
    assert_all_give_up(&address, "accepted no connection in time");
}

#[test]
fn silent_unix_socket_does_not_prolong_the_wait() {
    let (path, address) = socket_path();
    let _listener = UnixListener::bind(&path).unwrap();
    assert_all_give_up(&address, "does not answer");
}

#[test]
fn wait_for_the_join_counts_against_the_timeout() {
    let seed = format!("127.0.0.1:{}", free_port());
    let agent = Agent::start("a", &["--join", &seed, "--event-handler", "query=sleep 600"]);
    let printed = stdout(&agent.run_until_answered(&["query", "q", "--timeout", "2s"]));
    assert!(printed.ends_with("no answer from a\n"), "{printed}");
    // The reason is still that of the agent, although the last request had little time.
    assert_fails(&agent.run_until_answered(&["ready", "--wait", "300ms"]), 1, "seed");
}
