//! Tests of the rights of other users of the host, while the agent has no tokens.
#![cfg(all(target_os = "linux", feature = "catalog"))]

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::fs::fchown;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;

use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, socket_with};
use rustix::process::Signal;
use serde_json::Value;

use crate::common::skip::skipped;
use crate::common::{Agent, TIMEOUT, assert_fails, directory, program, stdout, succeeded, until};

const OTHER_USER: u32 = 4242;
const SECRET: &str = "s3cr3t";
const SETTINGS: &str = "consul_listen = ['127.0.0.1:0']\npublish_check_output = true\n\
    [[services]]\nname = 'db'\nport = 1\nchecks = [{command = 'echo s3cr3t; exit 2'}]\n\
    [[services]]\nname = 'job'\nchecks = [{ttl = '1h'}]";

/// Returns a socket of a user, if this process may give one away.
fn socket_of(user: u32) -> Option<OwnedFd> {
    let (family, flags) = (AddressFamily::INET, SocketFlags::CLOEXEC);
    let socket = socket_with(family, SocketType::STREAM, flags, None).unwrap();
    fchown(&socket, Some(user), None).ok().map(|()| socket)
}

fn send_on(mut stream: TcpStream, request: &str, body: &str) -> BufReader<TcpStream> {
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let content = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{request} HTTP/1.0\r\n{content}\r\n\r\n{body}").as_bytes()).unwrap();
    BufReader::new(stream)
}

/// Sends a request as the other user.
fn send(address: &str, request: &str, body: &str) -> BufReader<TcpStream> {
    send_as(OTHER_USER, address, request, body)
}

fn send_as(user: u32, address: &str, request: &str, body: &str) -> BufReader<TcpStream> {
    let socket = socket_of(user).unwrap();
    connect(&socket, &address.parse::<SocketAddr>().unwrap()).unwrap();
    send_on(socket.into(), request, body)
}

fn status(address: &str, request: &str, body: &str) -> u16 {
    status_as(OTHER_USER, address, request, body)
}

fn status_as(user: u32, address: &str, request: &str, body: &str) -> u16 {
    let line = send_as(user, address, request, body).lines().next().unwrap().unwrap();
    line.split(' ').nth(1).unwrap().parse().unwrap()
}

fn read_all(mut response: BufReader<TcpStream>) -> String {
    let mut text = String::new();
    response.read_to_string(&mut text).unwrap();
    text
}

struct Site {
    agent: Agent,
    config: PathBuf,
    http: String,
    consul: String,
}

impl Site {
    /// Starts an agent with a secret in a key, a payload and the published output of a check.
    fn start(name: &str, more: &str) -> Option<Self> {
        if !rustix::process::geteuid().is_root() || socket_of(OTHER_USER).is_none() {
            skipped("it needs root, to act as another user");
            return None;
        }
        let config = directory(name).join("swim.toml");
        fs::write(&config, format!("{more}\n{SETTINGS}")).unwrap();
        let agent = Agent::start("a", &["--config", config.to_str().unwrap()]);
        let banner = agent.process.stdout();
        let consul = banner.lines().find_map(|it| it.strip_prefix("consul: ")).unwrap().to_owned();
        agent.ok(&["kv", "set", "password", SECRET]);
        agent.ok(&["event", "deploy", SECRET]);
        until("the failure is recorded", || {
            agent.get("/v1/members/a")["service_history"].to_string().contains(SECRET)
        });
        Some(Self { http: agent.http.to_string(), agent, config, consul })
    }

    /// Returns each method and path of the HTTP API.
    fn requests(&self) -> Vec<String> {
        let description = self.agent.get("/v1/openapi.json");
        let of_path = |(path, operations): (&String, &Value)| {
            let (methods, path) = (operations.as_object().unwrap(), path.replace("{name}", "a"));
            Vec::from_iter(methods.keys().map(|it| format!("{} {path}", it.to_uppercase())))
        };
        description["paths"].as_object().unwrap().iter().flat_map(of_path).collect()
    }
}

#[test]
fn other_user_only_reads_and_reports() {
    let Some(site) = Site::start("users-routes", "") else { return };
    let mut allowed = site.requests();
    allowed.retain(|request| status(&site.http, request, "") != 403);
    allowed.sort();
    let expected = "GET /healthz,GET /metrics,GET /readyz,GET /v1/deploys,GET /v1/events,\
        GET /v1/info,GET /v1/members,GET /v1/members/a,GET /v1/openapi.json,GET /v1/rtt,\
        GET /v1/sd/prometheus,GET /v1/series,GET /v1/services,POST /v1/services/report";
    assert_eq!(allowed.join(","), expected);
    let report = r#"{"id": "job", "passing": true}"#;
    assert_eq!(status(&site.http, "POST /v1/services/report", report), 200);
    let refusal = read_all(send(&site.http, "POST /v1/leave", ""));
    assert!(refusal.contains("use sudo") && refusal.contains("tokens"), "{refusal}");
}

#[test]
fn first_reporter_owns_a_ttl_check() {
    let Some(site) = Site::start("users-owner", "consul_writes = true") else { return };
    let add = || site.agent.ok(&["service", "add", "app", "--check-ttl", "1h"]);
    let report = |user, passing| {
        let body = format!(r#"{{"id": "app", "passing": {passing}}}"#);
        status_as(user, &site.http, "POST /v1/services/report", &body)
    };
    let (first, second) = (OTHER_USER, OTHER_USER + 1);
    add();
    assert_eq!([report(first, true), report(second, true), report(second, false)], [200, 200, 403]);
    assert_eq!(status_as(second, &site.consul, "PUT /v1/agent/check/fail/service:app", ""), 403);
    assert_eq!([report(0, false), report(second, true)], [200, 403]);
    site.agent.ok(&["reload"]);
    assert_eq!([report(second, true), report(first, false)], [200, 403]);
    add();
    assert_eq!([report(first, false), report(second, true)], [200, 403]);
}

#[test]
fn no_route_shows_other_users_a_secret() {
    let Some(site) = Site::start("users-secrets", "") else { return };
    let own = site.requests().into_iter().filter(|it| it != "GET /v1/events");
    let paths = swim_catalog::internal::declared_rights().map(|(path, _)| {
        let name = if path.contains("/node") { "a" } else { "db" };
        let path = path.replace("{*id}", "db").replace("{*name}", name).replace("{state}", "any");
        format!("GET {path}")
    });
    // The rows of a blocking query are kept for later clients.
    let blocking = "GET /v1/health/service/db?index=1&wait=1ms";
    let filter = format!("GET /v1/agent/checks?filter=Output+contains+{SECRET}");
    for request in [blocking, &filter] {
        let stream = TcpStream::connect(&site.consul).unwrap();
        assert!(read_all(send_on(stream, request, "")).contains(SECRET), "{request}");
    }
    assert!(read_all(send(&site.consul, &filter, "")).ends_with("{}"));
    let consul = paths.chain([blocking.to_owned()]).map(|it| (&site.consul, it));
    for (address, request) in own.map(|it| (&site.http, it)).chain(consul) {
        let answer = read_all(send(address, &request, ""));
        assert!(!answer.contains(SECRET), "{request}: {answer}");
    }

    let stream = send(&site.http, "GET /v1/events?backlog=100&services=true", "");
    site.agent.ok(&["event", "last"]);
    let lines = stream.lines().map(Result::unwrap).take_while(|it| !it.contains(r#""last""#));
    let events = String::from_iter(lines);
    assert!(events.contains("payload_left_out") && events.contains("output left out"), "{events}");
    assert!(!events.contains(SECRET), "{events}");
}

#[test]
fn consul_writes_lets_other_users_register() {
    for (setting, expected) in [("", [405; 3]), ("consul_writes = true", [200; 3])] {
        let Some(site) = Site::start("users-consul", setting) else { return };
        let put =
            |path| status(&site.consul, &format!("PUT /v1/agent/{path}"), r#"{"Name": "web"}"#);
        let paths = ["service/register", "check/pass/service:job", "maintenance?enable=true"];
        assert_eq!(paths.map(put), expected, "{setting}");
    }
}

#[test]
fn check_has_only_the_rights_of_other_users() {
    let settings = "consul_listen = ['127.0.0.1:0']\nconsul_writes = true";
    let agent =
        Agent::start("a", &["--config", &crate::common::file("users-check.toml", settings)]);
    let banner = agent.process.stdout();
    let consul = banner.lines().find_map(|it| it.strip_prefix("consul: ")).unwrap();
    let service = serde_json::json!({"Name": "web", "Check": {
        "HTTP": format!("http://{}/v1/metadata", agent.http), "Method": "PUT", "Interval": "1s",
        "Header": {"Content-Type": ["application/json"]}, "Body": r#"{"set": {"role": "x"}}"#,
    }});
    let request = "PUT /v1/agent/service/register";
    read_all(send_on(TcpStream::connect(consul).unwrap(), request, &service.to_string()));
    until("the check is refused", || agent.get("/v1/services").to_string().contains("403"));
    assert!(!agent.ok(&["members"]).contains("role"));
}

#[test]
fn client_that_has_hung_up_changes_nothing() {
    let Some(site) = Site::start("users-hung-up", "") else { return };
    site.agent.process.signal(Signal::STOP);
    drop(send(&site.http, "PUT /v1/metadata", r#"{"set": {"role": "primary"}}"#));
    site.agent.process.signal(Signal::CONT);
    site.agent.ok(&["meta", "set", "later=1"]);
    assert!(!site.agent.ok(&["members"]).contains("primary"));
    site.agent.until_log("it has closed its connection: wait for the answer");
}

#[test]
fn trust_in_local_users_ends_by_reload() {
    let Some(site) = Site::start("users-trusted", "trust_local_users = true") else { return };
    let mut stream = send(&site.http, "GET /v1/events", "");
    stream.read_line(&mut String::new()).unwrap();
    assert!(read_all(send(&site.http, "GET /v1/kv", "")).contains(SECRET));
    fs::write(&site.config, SETTINGS).unwrap();
    assert_eq!(status(&site.http, "POST /v1/reload", ""), 200);
    assert_eq!(status(&site.http, "GET /v1/kv", ""), 403);
    // This returns only if the stream has ended.
    read_all(stream);
}

#[test]
fn commands_say_what_they_leave_out() {
    let Some(site) = Site::start("users-commands", "") else { return };
    let run = |args: &[&str]| {
        // The other user may be unable to enter the folder of the program.
        let mut command = program("/proc/self/fd/0");
        command.stdin(fs::File::open(crate::common::SWIM).unwrap()).uid(OTHER_USER);
        command.args(args).env("SWIM_HTTP_ADDR", &site.http).output().unwrap()
    };
    assert!(succeeded(&run(&["info"])).contains("the output of checks; use sudo"));
    assert!(!site.agent.ok(&["info"]).contains("sudo"));
    for args in [&["info", "a"][..], &["services", "db"]] {
        let text = stdout(&run(args));
        assert!(text.contains("output left out") && !text.contains(SECRET), "{text}");
    }
    assert_fails(&run(&["kv", "list"]), 1, "use sudo");
}
