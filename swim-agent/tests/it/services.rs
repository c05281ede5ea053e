//! Tests of service discovery in the agent: commands, the file, handlers and Consul's API.
#![cfg(unix)]

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::PermissionsExt as _;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::common::{
    Agent, TIMEOUT, assert_fails, directory, file, free_port, handler_table, manual, quoted, run,
    stderr, until,
};

pub(crate) fn statuses(agent: &Agent) -> Vec<String> {
    let body = agent.get("/v1/services");
    let show =
        |it: &Value| format!("{} {}", it["id"].as_str().unwrap(), it["status"].as_str().unwrap());
    body["instances"].as_array().unwrap().iter().map(show).collect()
}

/// Sends a request to the port for Consul's clients.
fn send(agent: &Agent, request: &str, headers: &str) -> TcpStream {
    let banner = agent.process.stdout();
    let address = banner.lines().find_map(|line| line.strip_prefix("consul: ")).unwrap();
    let mut stream = TcpStream::connect(address).unwrap();
    let text =
        format!("{request} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n{headers}\r\n");
    stream.write_all(text.as_bytes()).unwrap();
    stream
}

fn receive(mut stream: TcpStream) -> String {
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn services_reach_other_agents_and_their_handlers() {
    let log = directory("service-handler").join("log");
    let command = format!(
        "echo $SWIM_SERVICE_ID $SWIM_SERVICE_ADDRESS $SWIM_SERVICE_STATUS >> {}",
        quoted(&log)
    );
    let a = Agent::start("a", &[&format!("--event-handler=service:web={command}")]);
    let b = Agent::join("b", &a);
    let handled = |status| {
        let line = format!("web 127.0.0.1:8080 {status}\n");
        until(status, || fs::read_to_string(&log).is_ok_and(|text| text.ends_with(&line)));
    };
    b.ok(&["service", "add", "db", "--port=5432", "--meta=a.b=c"]);
    b.ok(&["service", "add", "web", "--port=8080", "--tag=v2", "--check-ttl=1h"]);
    handled("starting");
    b.ok(&["service", "fail", "web", "--output=disk\x1b full"]);
    handled("critical");
    assert_eq!(statuses(&a), ["db passing", "web critical"]);
    assert_eq!(a.get("/v1/info")["services"]["failing"], 1);
    until("b lists it too", || statuses(&b) == statuses(&a));
    assert!(b.ok(&["services", "web"]).contains(r"critical  v2    ttl: disk\u{1b} full"));
    assert!(a.ok(&["services"]).contains("ttl: disk"));
    assert!(!a.ok(&["services", "--healthy"]).contains("web"));
    a.until_synced();
    let targets = a.get("/v1/sd/prometheus");
    assert_eq!(
        (targets.as_array().unwrap().len(), &targets[0]["targets"]),
        (1, &json!(["127.0.0.1:5432"]))
    );
    assert_eq!(targets[0]["labels"]["__meta_swim_metadata_a_b"], "c");
    assert_eq!(a.get("/v1/sd/prometheus?agents=true")[0]["targets"], json!([a.http]));
    for (words, status) in [
        (&["pass", "web"][..], "passing"),
        (&["maintenance", "web", "on"], "maintenance"),
        (&["rm", "web"], "gone"),
    ] {
        b.ok(&[&["service"], words].concat());
        handled(status);
    }
    assert!(!fs::read_to_string(&log).unwrap().contains("db"));
    assert_fails(&b.run(&["service", "rm", "web"]), 1, "no service with the ID \"web\"");
    assert_fails(&b.run(&["service", "add", "my web", "--port=1"]), 2, "is invalid: use");
    assert_fails(&b.run(&["kv", "rm", "swim.service/db"]), 1, "keys of swim itself");
}

#[test]
fn long_answers_and_a_late_handler_get_every_instance() {
    // More than fit into one chunk of an answer, and into the queue of a handler.
    const COUNT: usize = 300;
    let table = |number| {
        let tags = format!("['all', 't{}', 'all']", number % 3);
        format!(
            "[[services]]\nname = 's{}'\nid = '{number}'\nport = 1\ntags = {tags}\n",
            number % 2
        )
    };
    let tables: String = (0..COUNT).map(table).collect();
    let config = file("services-many", &tables);
    let agent = Agent::start("a", &["--config", &config, "--consul-listen=127.0.0.1:0"]);
    until("all are listed", || statuses(&agent).len() == COUNT);
    agent.until_synced();
    let count = |name| json!({"name": name, "instances": COUNT / 2, "healthy": COUNT / 2});
    let some = agent.get("/v1/services?limit=1");
    assert_eq!(some["services"], json!([count("s0"), count("s1")]));
    let length = |list: &Value| list.as_array().unwrap().len();
    assert_eq!(length(&some["instances"]), 1);
    assert_eq!(length(&agent.get("/v1/sd/prometheus")), COUNT);
    assert_eq!(length(&agent.get("/v1/kv")["entries"]), COUNT);
    assert_eq!(agent.ok(&["services"]).lines().count(), 1 + COUNT);

    let banner = agent.process.stdout();
    let address = banner.lines().find_map(|line| line.strip_prefix("consul: ")).unwrap();
    let consul = |path: &str| -> Value {
        let request = ureq::get(format!("http://{address}{path}")).config().proxy(None).build();
        serde_json::from_reader(request.call().unwrap().into_body().into_reader()).unwrap()
    };
    let tags = ["all", "t0", "t1", "t2"];
    assert_eq!(consul("/v1/catalog/services"), json!({"s0": tags, "s1": tags}));
    assert_eq!(length(&consul("/v1/health/service/s0?tag=T1&near=_agent")), COUNT / 6);
    assert_eq!(length(&consul("/v1/health/state/passing")), 1 + COUNT);
    assert_eq!(consul("/v1/health/state/critical"), json!([]));

    let log = directory("services-many-log").join("log");
    let handler = handler_table(&format!("echo >> {}", quoted(&log)), "filter = 'service'");
    fs::write(&config, tables + &handler).unwrap();
    agent.ok(&["reload"]);
    until("all are handled", || fs::read(&log).is_ok_and(|lines| lines.len() == COUNT));
}

#[test]
fn reload_replaces_the_services_of_the_file() {
    let table = |name, command| {
        format!(
            "[[services]]\nname = '{name}'\nport = 1\n[[services.checks]]\ncommand = '{command}'\n"
        )
    };
    let config = file("services-reload", &table("old", "true"));
    let agent = Agent::start("a", &["--config", &config]);
    until("it passes", || statuses(&agent) == ["old passing"]);
    fs::write(&config, table("new", "false")).unwrap();
    agent.process.signal(Signal::HUP);
    until("it is replaced", || statuses(&agent) == ["new critical"]);
    fs::write(&config, table("new", "true") + &table("no label", "true")).unwrap();
    agent.process.signal(Signal::HUP);
    until("it is refused", || agent.process.stderr().contains("is invalid: use"));
    assert_eq!(statuses(&agent), ["new critical"]);
    assert_fails(&run(&["check-config", &config]), 2, "is invalid: use");
    fs::write(&config, table("a", "true") + &table("b", "true") + "interval = 5\n").unwrap();
    assert_fails(
        &run(&["check-config", &config]),
        2,
        ":11: services[1].checks[0].interval = 5: expected a time",
    );
}

#[test]
fn consul_api_has_the_access_rules_of_ours() {
    assert_fails(&run(&["agent", "--consul-listen=0.0.0.0:0"]), 2, "set a token");
    let token = file("consul-token", "a-secret-of-some-length\n");
    fs::set_permissions(&token, fs::Permissions::from_mode(0o600)).unwrap();
    let agent = Agent::start("a", &["--consul-listen=127.0.0.1:0", "--http-token-file", &token]);
    let right = "x-consul-token: a-secret-of-some-length\r\n";
    for (request, headers, status, part) in [
        ("GET /v1/agent/self", "", 401, "token"),
        ("GET /v1/agent/self", "x-consul-token: wrong\r\n", 401, "token"),
        ("GET /v1/agent/self", right, 200, r#""NodeName":"a""#),
        ("GET /v1/agent/self", "authorization: Bearer a-secret-of-some-length\r\n", 200, "Config"),
        ("GET /v1/agent/self?token=a-secret-of-some-length", "", 200, "Config"),
        ("GET /v1/agent/self", &format!("{right}origin: http://example.com\r\n"), 403, "refused"),
        ("GET /v1/kv/x", right, 501, "It supports GET /v1/agent/self"),
        ("PUT /v1/agent/maintenance?enable=true", right, 405, "--consul-writes"),
        ("PUT /v1/catalog/services", right, 405, "It supports"),
        ("GET /v1/health/service/web?peer=x", right, 400, "It supports passing, tag"),
        ("GET /v1/catalog/services?dc=other", right, 400, "only \"swim\""),
    ] {
        let answer = receive(send(&agent, request, headers));
        assert!(
            answer.starts_with(&format!("HTTP/1.1 {status}")) && answer.contains(part),
            "{request}: {answer}"
        );
    }
}

#[test]
fn manuals_configuration_serves_the_name_of_consul() {
    let Some(page) = manual("tasks/moving-from-consul.md") else { return };
    let example = page.split("```toml\n").nth(1).unwrap().split("```").next().unwrap();
    let is_for_a_host = |line: &&str| ["join", "data_dir"].iter().any(|it| line.starts_with(it));
    let lines = Vec::from_iter(example.lines().filter(|line| !is_for_a_host(line)));
    let config = file("from-consul.toml", &lines.join("\n"));
    let [dns, consul] = [free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    let args = ["--config", &config, "--dns-listen", &dns, "--consul-listen", &consul];
    let agent = Agent::start("a", &args);

    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    until("the name has the address 127.0.0.1", || {
        let question = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x06consul\x07service\x06consul\0\0\x01\0\x01";
        socket.send_to(question, &dns).unwrap();
        let mut answer = [0; 512];
        let length = socket.recv(&mut answer).unwrap();
        answer[..length].ends_with(&[0, 4, 127, 0, 0, 1])
    });
    // The second name is the target of the SRV record, if the service gets a port.
    for name in ["consul.service", "7f000001.addr"] {
        for zone in ["consul", "dc1.consul"] {
            let mut stream = TcpStream::connect(&consul).unwrap();
            let request =
                format!("GET /v1/agent/self HTTP/1.0\r\nhost: {name}.{zone}:8500\r\n\r\n");
            stream.write_all(request.as_bytes()).unwrap();
            let answer = receive(stream);
            assert!(answer.starts_with("HTTP/1.0 200"), "{name}.{zone}: {answer}");
        }
    }
    // Consul's API has no metrics, so such a target would raise an alert.
    agent.until_synced();
    let targets = agent.get("/v1/sd/prometheus?service=consul&all=true");
    assert_eq!(targets, json!([]));
}

#[test]
fn deregistration_at_the_wrong_agent_names_the_right_one() {
    let [a, b] = Agent::group(["a", "b"], &["--consul-listen=127.0.0.1:0", "--consul-writes"]);
    b.ok(&["service", "add", "web", "--port=80", "--check-ttl=1h"]);
    until("a knows it", || a.ok(&["services"]).contains("web"));
    for (kind, id) in [("service", "web"), ("check", "service:web")] {
        receive(send(&a, &format!("PUT /v1/agent/{kind}/deregister/{id}"), ""));
        let line = a.until_log(&format!("this agent has no {kind} {id:?}"));
        assert!(line.contains(r#"such as ["b"]"#), "{line}");
    }
    assert!(b.ok(&["services"]).contains("web"));
}

#[test]
fn writes_to_consul_api_follow_its_access_rules() {
    assert_fails(&run(&["agent", "--consul-writes"]), 2, "--consul-listen");
    let token = file("consul-writes-token", "a-secret-of-some-length\n");
    fs::set_permissions(&token, fs::Permissions::from_mode(0o600)).unwrap();
    let flags = ["--consul-listen=127.0.0.1:0", "--consul-writes", "--http-token-file", &token];
    let agent = Agent::start("a", &flags);
    let (right, web) = ("x-consul-token: a-secret-of-some-length\r\n", r#"{"name":"web"}"#);
    for (headers, body, status) in [
        ("", web, 401),
        (&format!("{right}origin: http://example.com\r\n"), web, 403),
        (&format!("{right}sec-fetch-site: cross-site\r\n"), web, 403),
        (right, &format!("{web}{}", " ".repeat(65_536)), 413),
        (right, web, 200),
    ] {
        let headers = format!("{headers}content-length: {}\r\n", body.len());
        let mut stream =
            send(&agent, "PUT /v1/agent/service/register", &format!("{headers}\r\n{body}"));
        let mut start = [0; 12];
        stream.read_exact(&mut start).unwrap();
        assert_eq!(String::from_utf8_lossy(&start), format!("HTTP/1.1 {status}"), "{headers}");
        let services = receive(send(&agent, "GET /v1/agent/services", right));
        assert_eq!(services.contains("web"), status == 200, "{headers}");
    }
}

#[test]
fn blocking_queries_wait_for_their_service() {
    let agent = Agent::start("a", &["--consul-listen=127.0.0.1:0"]);
    agent.ok(&["service", "add", "web", "--port=1"]);
    until("it is listed", || statuses(&agent) == ["web passing"]);
    let first = receive(send(&agent, "GET /v1/health/service/web?passing", ""));
    let index = first.lines().find_map(|line| line.strip_prefix("x-consul-index: ")).unwrap();
    let request = format!("GET /v1/health/service/web?passing&index={index}&wait=5m");
    // More than our own API accepts.
    let waiting: Vec<_> = (0..150).map(|_| send(&agent, &request, "")).collect();
    agent.ok(&["service", "add", "db", "--port=2"]);
    until("others get an answer", || {
        receive(send(&agent, "GET /v1/catalog/services", "")).contains("db")
    });
    agent.ok(&["service", "maintenance", "web", "on"]);
    for answer in waiting.into_iter().map(receive) {
        assert!(answer.ends_with("\r\n\r\n[]") && !answer.contains(index), "{answer}");
    }
}

#[test]
fn flags_of_an_http_check_shape_its_request() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("--check-http=http://{}/", listener.local_addr().unwrap());
    let secret = format!("--check-header=@{}", file("check-headers", "X-Token: s3cr3t\r\n\n"));
    let agent = Agent::start("a", &["--log-level=debug"]);
    let add = ["service", "add", "web", "--port=80", &url, "--check-timeout=1m"];
    let refused = agent.run(&[&add[..], &["--check-header=s3cr3t"]].concat());
    assert_fails(&refused, 2, "--check-header: expected NAME: VALUE");
    agent.ok(&[&add[..], &["--check-method=PUT", "--check-header=Host: shop", &secret]].concat());

    let (mut stream, _) = listener.accept().unwrap();
    let mut request = [0; 1_000];
    let len = stream.read(&mut request).unwrap();
    let request = String::from_utf8_lossy(&request[..len]);
    assert!(request.starts_with("PUT / ") && request.contains("X-Token: s3cr3t\r\n"), "{request}");
    write!(stream, "HTTP/1.0 500 X\r\n\r\n{request}").unwrap();
    drop(stream);
    until("the failure is logged", || agent.process.stderr().contains("Host: shop"));
    let shown = agent.get("/v1/services").to_string() + &agent.process.stderr();
    assert!(!shown.contains("s3cr3t"), "{shown}");
}

#[test]
fn errors_in_headers_show_no_secret() {
    let check = "[[services]]\nname = 'a'\nport = 1\n[[services.checks]]\nhttp = 'http://a'\n";
    for (keys, why) in [
        ("headers = 'X-Token: s3cr3t'", "expected a table"),
        ("headers = { X-Token = ['s3cr3t'] }", "expected a string"),
        ("header = { X-Token = 's3cr3t' }", "did you mean `headers`"),
        ("[services.checks.headers]\nkeyring_file = 's3cr3t'", "it is a setting"),
    ] {
        let output = run(&["check-config", &file("headers.toml", &format!("{check}{keys}"))]);
        let errors = stderr(&output);
        assert!(errors.contains(why) && !errors.contains("s3cr3t"), "{errors}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn check_without_descriptors_keeps_its_status() {
    use rustix::process::{Resource, Rlimit, getrlimit, prlimit};
    let agent = Agent::start("a", &[]);
    for (name, host) in [("address", "127.0.0.1"), ("name", "localhost")] {
        let check = format!("--check-tcp={host}:{}", agent.http.port());
        let times = ["--check-interval=100ms", "--check-timeout=1m"];
        agent.ok(&[&["service", "add", name, "--port=80", &check], &times[..]].concat());
    }
    let both_pass = || statuses(&agent) == ["address passing", "name passing"];
    until("both pass", both_pass);
    let none = Rlimit { current: Some(3), ..getrlimit(Resource::Nofile) };
    let before = prlimit(Some(agent.process.pid()), Resource::Nofile, none).unwrap();
    until("both fail at last", || agent.process.stderr().matches("check fails").count() == 2);
    let log = agent.process.stderr();
    assert!(log.contains("some checks cannot run"), "{log}");
    assert_eq!(log.matches("check fails: the agent cannot run this check").count(), 2, "{log}");
    prlimit(Some(agent.process.pid()), Resource::Nofile, before).unwrap();
    until("both pass again", both_pass);
}

#[test]
fn ready_can_wait_for_own_checks() {
    let [a, b] = Agent::group(["a", "b"], &[]);
    for name in ["db", "web"] {
        a.ok(&["service", "add", name, "--port=1", "--check-ttl=1h"]);
    }
    until("they are listed", || statuses(&a).len() == 2 && statuses(&b).len() == 2);
    a.ok(&["ready", "--wait=1m"]);
    b.ok(&["ready", "--checks", "--wait=1m"]);
    assert_fails(&a.run(&["ready", "--checks"]), 1, "is starting (and 1 more");
    a.ok(&["service", "maintenance", "db", "on"]);
    a.ok(&["service", "pass", "web"]);
    a.ok(&["service", "fail", "db"]);
    until("only the maintenance is left", || statuses(&a).iter().any(|it| it.contains("passing")));
    let hidden = "\"db\" is in maintenance, and its check is critical";
    assert_fails(&a.run(&["ready", "--checks"]), 1, hidden);
    a.ok(&["service", "pass", "db"]);
    a.ok(&["ready", "--checks", "--wait=1m"]);
}

const NO_PORT: &str = "because it has no port";

#[test]
fn check_config_warns_of_handler_without_port() {
    let (worker, web) =
        ("[[services]]\nname = 'Worker'\n", "[[services]]\nname = 'web'\nport = 1\n");
    for (filter, services, is_warned) in [
        ("service:worker", &[worker, web][..], true),
        ("json,member-join,service:web,service:WORKER", &[worker, web], true),
        ("service", &[worker], true),
        ("service", &[worker, web], false),
        ("service:web", &[worker, web], false),
        ("service:remote", &[worker], false),
        ("user:worker,*", &[worker], false),
    ] {
        let handler = format!("[[event_handlers]]\ncommand = 'true'\nfilter = '{filter}'\n");
        let both = file("handler-without-port.toml", &(handler + &services.concat()));
        let only_services = file("service-without-port.toml", &services.concat());
        let flag = format!("--event-handler={filter}=true");
        for (arguments, place) in [
            (&["check-config", &both][..], ":3: event_handlers[0].filter"),
            (&["check-config", &only_services, &flag], "--event-handler"),
        ] {
            let output = run(arguments);
            let text = stderr(&output);
            assert!(output.status.success(), "{text}");
            assert_eq!(text.lines().count(), usize::from(is_warned), "{filter}: {text}");
            let has_all = [place, "Worker", NO_PORT].iter().all(|part| text.contains(part));
            assert_eq!(has_all, is_warned, "{filter}: {text}");
        }
    }
}

#[test]
fn log_warns_of_each_service_without_port() {
    let config = |name| file("logged-without-port.toml", &format!("[[services]]\nname = '{name}'"));
    let handler =
        "--event-handler=service:first,service:reloaded,service:added,service:remote=true";
    let a = Agent::start("a", &["--config", &config("first"), handler]);
    a.until_log(&format!("\"first\", {NO_PORT}"));
    config("reloaded");
    a.ok(&["reload"]);
    a.until_log(&format!("\"reloaded\", {NO_PORT}"));
    for words in [&["other"][..], &["added"], &["added", "--id=added-2"]] {
        a.ok(&[&["service", "add"], words].concat());
    }
    a.until_log(&format!("\"added\" on \"a\", {NO_PORT}"));
    let b = Agent::join("b", &a);
    b.ok(&["service", "add", "remote"]);
    let log = a.until_log(&format!("\"remote\" on \"b\", {NO_PORT}"));
    let warnings = log.lines().filter(|it| it.contains("WARN") && it.contains(NO_PORT));
    assert_eq!(warnings.count(), 4, "{log}");
}

#[test]
fn backup_is_listed_as_healthy_only_when_needed() {
    let log = directory("backup-handler").join("log");
    let config = file("backup.toml", "[[services]]\nname = 'web'\nport = 81\npriority = 2");
    let handler = format!("--event-handler=service=cat >> {}", quoted(&log));
    let agent = Agent::start("a", &["--config", &config, "--meta=zone=eu-1", &handler]);
    agent.ok(&["service", "add", "web", "--id=active", "--port=80", "--priority=0"]);
    agent.ok(&["service", "add", "db", "--port=5432"]);
    let healthy = || {
        let all = agent.json(&["services", "--healthy"])["instances"].take();
        let show = |it: &Value| format!("{} {}", it["id"].as_str().unwrap(), it["priority"]);
        Vec::from_iter(all.as_array().unwrap().iter().map(show))
    };
    until("all are listed", || statuses(&agent).len() == 3);
    assert_eq!(healthy(), ["db null", "active 0"]);
    assert!(agent.ok(&["services", "web"]).contains("passing  2"));
    assert!(!agent.ok(&["services", "db"]).contains("PRIORITY"));
    agent.until_synced();
    let table = agent.ok(&["services", "web"]);
    assert!(table.contains("0         gets clients") && table.contains("2         idle backup"));
    assert!(!agent.ok(&["services", "db"]).contains("ROLE"));
    assert_eq!(agent.get("/v1/members/a")["instances"][2]["role"], "backup");
    let targets = agent.get("/v1/sd/prometheus?service=web");
    assert_eq!(targets[1]["labels"]["__meta_swim_member_metadata_zone"], "eu-1");
    agent.ok(&["service", "maintenance", "active", "on"]);
    until("the backup takes over", || healthy() == ["db null", "web 2"]);
    until("it is handled", || {
        fs::read_to_string(&log).is_ok_and(|it| it.contains(r#""priority":2"#))
    });
}

#[test]
fn name_outside_dns_gets_one_warning() {
    let config = file("dotted.toml", "[[services]]\nname = 'shop.api'\nport = 80");
    let dns = format!("--dns-listen=127.0.0.1:{}", free_port());
    assert!(stderr(&run(&["check-config", &config, &dns])).contains("DNS cannot find"));
    assert!(!stderr(&run(&["check-config", &config])).contains("DNS"));
    let (agent, long) = (Agent::start("a", &["--config", &config, &dns]), "x".repeat(64));
    for (name, id) in [("plain", "a"), ("shop.api", "b"), (&long, "c")] {
        agent.ok(&["service", "add", name, "--id", id, "--port=80"]);
    }
    agent.until_log(&format!("DNS cannot find the service {long:?}"));
    assert_eq!(agent.process.stderr().matches("DNS cannot find").count(), 2);
}

#[test]
fn half_closed_client_gets_the_existing_keys() {
    let agent = Agent::start("a", &[]);
    agent.ok(&["kv", "set", "colour", "green"]);
    for (path, expected) in [("/v1/kv/watch", "green"), ("/v1/members", "alive")] {
        let mut stream = TcpStream::connect(agent.http).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
        stream.shutdown(std::net::Shutdown::Write).unwrap();
        assert!(receive(stream).contains(expected), "{path}");
    }
}

#[test]
fn error_of_a_size_names_its_own_limit() {
    let pairs = String::from_iter((0..64).map(|it| format!("k{it} = '{}'\n", "v".repeat(500))));
    let tags = format!("tags = ['{}']", "t".repeat(40_000));
    let large = format!("[[services]]\nname = 'large'\n{tags}\n[services.metadata]\n{pairs}");
    let many = String::from_iter((0..4_097).map(|it| format!("[[services]]\nname = 's{it}'\n")));
    for (text, cause) in [(large, "the service \"large\" has"), (many, "at most 4096 services")] {
        let output = run(&["check-config", &file("sizes.toml", &text)]);
        assert_fails(&output, 2, cause);
        assert!(!stderr(&output).contains("kv_member_limit"));
    }
}

#[test]
#[cfg(target_os = "linux")]
fn stop_kills_all_hanging_checks() {
    let log = directory("hanging-checks").join("log");
    let command = format!("timeout 600 sh -c 'echo $$; exec sleep 600' >> {}; true", quoted(&log));
    let check = format!("{{ command = {}, interval = '10m', timeout = '10m' }}", json!(command));
    let service = |number| format!("[[services]]\nname = 's{number}'\nchecks = [{check}]\n");
    let config = file("hanging.toml", &String::from_iter((0..30).map(service)));
    let mut agent = Agent::start("a", &["--config", &config]);
    let clients = || fs::read_to_string(&log).unwrap_or_default();
    until("all checks hang", || clients().lines().count() == 30);
    agent.ok(&["leave"]);
    agent.process.wait();
    // A zombie has no command line.
    let is_gone = |id| fs::read(format!("/proc/{id}/cmdline")).unwrap_or_default().is_empty();
    let clients = clients();
    until("their clients have ended", || clients.lines().all(is_gone));
}

#[test]
fn unchanged_list_is_not_sent_again() {
    let agent = Agent::start("a", &[]);
    agent.ok(&["service", "add", "web", "--port=80", "--check-ttl=1h"]);
    let ask = |tag: &str| {
        let mut stream = TcpStream::connect(agent.http).unwrap();
        write!(stream, "GET /v1/services HTTP/1.0\r\nif-none-match: {tag}\r\n\r\n").unwrap();
        let answer = receive(stream);
        let tag = answer.lines().find_map(|it| it.strip_prefix("etag: ")).unwrap().to_owned();
        (answer.starts_with("HTTP/1.0 304"), tag, answer)
    };
    for output in ["first", "second"] {
        until("the list has settled", || ask(&ask("\"\"").1).0);
        let (_, tag, _) = ask("\"\"");
        agent.ok(&["service", "pass", "web", "--output", output]);
        assert!(ask(&tag).2.contains(output));
    }
}
