//! Tests of the sockets of the HTTP API, of DNS and of Consul's API.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::common::{Agent, TIMEOUT, assert_fails, free_port, run};

/// No host has this address (RFC 5737). It is only bound, and nothing is sent to it.
const MISSING: &str = "192.0.2.1:8600";

/// Sends two requests at once, again and again. Returns the least time until both answers, each
/// with `mark`, have arrived. A busy machine delays some rounds, but not all.
fn quickest_pair(address: &str, request: &[u8], mark: &[u8]) -> Duration {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let round = |_| {
        let (start, mut received) = (Instant::now(), Vec::new());
        stream.write_all(&request.repeat(2)).unwrap();
        while received.windows(mark.len()).filter(|it| *it == mark).count() < 2 {
            let mut part = [0; 4_096];
            let len = stream.read(&mut part).unwrap();
            assert!(len > 0, "{address} has closed the connection");
            received.extend_from_slice(&part[..len]);
        }
        start.elapsed()
    };
    // Linux acknowledges the first segments of a connection at once.
    (0..60).map(round).skip(20).min().unwrap()
}

#[test]
fn answers_await_no_delayed_acknowledgement() {
    let [dns, consul] = [free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    let agent = Agent::start("a", &["--dns-listen", &dns, "--consul-listen", &consul]);
    let get = |path| format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").into_bytes();
    let question = b"\0\x19\0\0\0\0\0\x01\0\0\0\0\0\0\x02ns\x04swim\0\0\x01\0\x01";
    for (address, request, mark) in [
        (agent.http.to_string(), get("/healthz"), "200 OK"),
        (consul, get("/v1/status/leader"), "200 OK"),
        (dns, question.to_vec(), "swim"),
    ] {
        let time = quickest_pair(&address, &request, mark.as_bytes());
        assert!(time < Duration::from_millis(35), "{address}: {time:?}");
    }
}

#[cfg(unix)]
#[test]
fn long_stop_closes_the_ports_of_clients() {
    use crate::common::{directory, handler, shell_until, until};

    let place = directory("listeners-stop");
    let [dns, consul] = [free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    let command = format!("echo > begun; {}; echo > ended", shell_until("[ -e go ]"));
    let handler = handler("user", &place, &command);
    let mut agent =
        Agent::start("a", &["--dns-listen", &dns, "--consul-listen", &consul, &handler]);
    agent.ok(&["event", "e"]);
    until("it runs", || place.join("begun").exists());
    agent.process.signal(rustix::process::Signal::TERM);
    for address in [dns, consul] {
        until("the port is closed", || TcpStream::connect(&address).is_err());
    }
    std::fs::write(place.join("go"), "").unwrap();
    agent.process.wait();
    assert!(place.join("ended").exists(), "the ports were open until the command was killed");
}

#[test]
fn missing_address_among_several_is_a_problem() {
    let agent = Agent::start("a", &["--dns-listen", MISSING, "--dns-listen", "127.0.0.1:0"]);
    let info = agent.ok(&["info"]);
    assert!(info.contains("this agent does not listen on all its addresses"), "{info}");
    assert!(info.contains(&format!("{MISSING} (dns_listen): this host does not have")), "{info}");
    assert!(!agent.process.stdout().contains(MISSING));
}

#[test]
fn listener_without_any_address_stops_the_start() {
    let args = ["agent", "--bind", "127.0.0.1:0", "--http-addr", "none", "--dns-listen", MISSING];
    assert_fails(&run(&args), 1, "--dns-listen");
}
