//! Tests of the rights of tokens and networks, on both HTTP listeners.
#![cfg(all(unix, feature = "catalog"))]

use std::fs::{self, Permissions};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::common::{Agent, TIMEOUT, assert_fails, directory, run, toml_string, until};

/// The tokens, from the fewest rights to all.
const TOKENS: [&str; 4] = ["wrong", "read", "service", "full"];
const SETTINGS: &str = "consul_listen = ['127.0.0.1:0', '127.0.0.1:0']\nconsul_writes = true\n\
                        [[services]]\nname = 'db'\nchecks = [{ttl = '1h'}]";

struct Site {
    agent: Agent,
    folder: PathBuf,
    http: String,
    /// The second address for Consul's clients.
    consul: String,
}

fn write_token(folder: &Path, key: &str, token: &str) {
    let path = folder.join(key);
    fs::write(&path, token).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
    fs::write(path.with_extension("toml"), format!("{key} = {}", toml_string(&path))).unwrap();
}

impl Site {
    fn start(name: &str, more: &str) -> Self {
        let folder = directory(name);
        write_token(&folder, "http_token_file", "full");
        write_token(&folder, "http_service_token_file", "service");
        write_token(&folder, "http_read_token_file", "read");
        fs::write(folder.join("swim.toml"), format!("{more}\n{SETTINGS}")).unwrap();
        let agent = Agent::start("a", &["--config", folder.to_str().unwrap()]);
        let banner = agent.process.stdout();
        let consul = banner.lines().filter_map(|it| it.strip_prefix("consul: ")).nth(1).unwrap();
        until("it has the services", || {
            status(consul, "GET /v1/catalog/services", "full", "") == 200
        });
        Self { http: agent.http.to_string(), consul: consul.to_owned(), agent, folder }
    }
}

fn send_head(address: &str, request: &str, headers: &str, body: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let content = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
    let text = format!("{request} HTTP/1.0\r\n{headers}\r\n{content}\r\n\r\n{body}");
    stream.write_all(text.as_bytes()).unwrap();
    BufReader::new(stream)
}

fn send(address: &str, request: &str, token: &str, body: &str) -> BufReader<TcpStream> {
    send_head(address, request, &format!("Authorization: Bearer {token}"), body)
}

fn read_status(response: &mut BufReader<TcpStream>) -> u16 {
    response.lines().next().unwrap().unwrap().split(' ').nth(1).unwrap().parse().unwrap()
}

fn status(address: &str, request: &str, token: &str, body: &str) -> u16 {
    read_status(&mut send(address, request, token, body))
}

fn read_all(mut response: BufReader<TcpStream>) -> String {
    let mut text = String::new();
    response.read_to_string(&mut text).unwrap();
    text
}

/// Returns the token with the fewest rights that is not refused.
fn least_token(address: &str, request: &str, body: &str) -> &'static str {
    let refusal = |token| if token == "wrong" { 401 } else { 403 };
    TOKENS.into_iter().find(|it| status(address, request, it, body) != refusal(*it)).unwrap()
}

#[test]
fn every_route_needs_its_right() {
    let site = Site::start("rights-routes", "");
    for (path, _) in swim_catalog::internal::declared_rights() {
        let path = path.replace(['{', '*', '}'], "");
        let (method, expected) = match status(&site.consul, &format!("GET {path}"), "full", "") {
            405 if path == "/v1/agent/maintenance" => ("PUT", "full"),
            405 => ("PUT", "service"),
            _ => ("GET", "read"),
        };
        assert_eq!(least_token(&site.consul, &format!("{method} {path}"), ""), expected, "{path}");
    }
    let text = read_all(send(&site.http, "GET /v1/openapi.json", "read", ""));
    let description: Value = serde_json::from_str(text.split_once("\r\n\r\n").unwrap().1).unwrap();
    let mut paths = Vec::from_iter(description["paths"].as_object().unwrap());
    paths.sort_by_key(|(path, _)| *path == "/v1/leave");
    for (path, operations) in paths {
        for method in operations.as_object().unwrap().keys() {
            let expected = match (method.as_str(), path.as_str()) {
                (_, "/healthz" | "/readyz" | "/metrics") => "wrong",
                ("get", "/v1/keys" | "/v1/settings") => "full",
                ("get", _) => "read",
                (_, path) if path.starts_with("/v1/services") => "service",
                _ => "full",
            };
            let request = format!("{} {}", method.to_uppercase(), path.replace("{name}", "a"));
            assert_eq!(least_token(&site.http, &request, ""), expected, "{request}");
        }
    }
}

#[test]
fn maintenance_of_configured_services_needs_all_rights() {
    let site = Site::start("rights-maintenance", "");
    for (id, expected) in [("db", "full"), ("added", "service")] {
        let body = format!(r#"{{"id": "{id}", "on": true}}"#);
        assert_eq!(least_token(&site.http, "POST /v1/services/maintenance", &body), expected);
        for path in [
            format!("service/maintenance/{id}?enable=true"),
            format!("check/deregister/_service_maintenance:{id}"),
        ] {
            assert_eq!(least_token(&site.consul, &format!("PUT /v1/agent/{path}"), ""), expected);
        }
    }
    assert_eq!(
        least_token(&site.consul, "PUT /v1/agent/check/deregister/_node_maintenance", ""),
        "full"
    );
}

#[test]
fn local_output_needs_all_rights() {
    let site = Site::start("rights-output", "publish_check_output = false");
    assert_eq!(
        status(&site.consul, "PUT /v1/agent/check/fail/service:db?note=s3cr3t", "service", ""),
        200
    );
    let own = ["services", "members/a"].map(|it| (&site.http, it));
    let consul = ["agent/checks", "agent/health/service/id/db", "agent/health/service/name/db"];
    for (address, path) in own.into_iter().chain(consul.map(|it| (&site.consul, it))) {
        let shows = |token| {
            read_all(send(address, &format!("GET /v1/{path}"), token, "")).contains("s3cr3t")
        };
        assert_eq!(TOKENS.map(shows), [false, false, false, true], "{path}");
    }
}

#[test]
fn reload_ends_the_streams_of_removed_tokens() {
    let site = Site::start("rights-reload", "");
    let [mut removed, mut kept] =
        ["read", "service"].map(|it| send(&site.http, "GET /v1/events", it, ""));
    assert_eq!([&mut removed, &mut kept].map(read_status), [200, 200]);
    let nodes = read_all(send(&site.consul, "GET /v1/catalog/nodes", "read", ""));
    let index = nodes.lines().find_map(|it| it.strip_prefix("x-consul-index: ")).unwrap();
    let mut blocking =
        send(&site.consul, &format!("GET /v1/catalog/nodes?index={index}"), "read", "");

    fs::remove_file(site.folder.join("http_read_token_file.toml")).unwrap();
    write_token(&site.folder, "http_token_file", "next");
    assert_eq!(status(&site.http, "POST /v1/reload", "full", ""), 200);
    let event = |token| status(&site.http, "POST /v1/event", token, r#"{"name": "later"}"#);
    assert_eq!(["full", "next"].map(event), [401, 200]);
    assert!(!read_all(removed).contains("later") && read_status(&mut blocking) == 401);
    assert!(kept.lines().any(|line| line.unwrap().contains("later")));
}

#[test]
fn reload_never_opens_the_api() {
    let site = Site::start("rights-removed", "");
    for key in ["http", "http_service", "http_read"] {
        fs::remove_file(site.folder.join(format!("{key}_token_file.toml"))).unwrap();
    }
    assert_eq!(status(&site.http, "POST /v1/reload", "full", ""), 200);
    until("it is logged", || site.agent.process.stderr().contains("restart: http_token_file"));
    assert_eq!(TOKENS.map(|it| status(&site.http, "GET /v1/info", it, "")), [401, 401, 401, 200]);
}

#[test]
fn listed_networks_need_no_token_for_consul() {
    for (setting, expected) in [
        ("consul_write_networks = ['10.0.0.0/8']", [401, 401, 401, 401]),
        ("consul_read_networks = ['127.0.0.0/8']", [200, 403, 403, 403]),
        ("consul_write_networks = ['127.0.0.0/8']", [200, 200, 403, 403]),
    ] {
        let site = Site::start("rights-networks", &format!("{setting}\nhttp_hosts = ['consul']"));
        let ask = |address, request, host| read_status(&mut send_head(address, request, host, ""));
        let requests = [
            ("GET /v1/agent/self", "Host: Consul:8500"),
            ("PUT /v1/agent/service/deregister/web", "Host: consul"),
            ("PUT /v1/agent/maintenance?enable=true", "Host: consul"),
            ("GET /v1/agent/self", "Host: rebound.example"),
        ];
        assert_eq!(requests.map(|it| ask(&site.consul, it.0, it.1)), expected, "{setting}");
        assert_eq!(ask(&site.http, "GET /v1/info", "Host: consul"), 401);
    }
}

#[test]
fn token_with_fewer_rights_needs_another_with_all() {
    let folder = directory("rights-rules");
    let check = || run(&["check-config", folder.to_str().unwrap()]);
    write_token(&folder, "http_read_token_file", "same");
    assert_fails(&check(), 2, "needs http_token_file too");
    write_token(&folder, "http_token_file", "same");
    assert_fails(&check(), 2, "also the token of http_token_file");
}

#[test]
fn missing_file_restores_no_replaced_token() {
    let folder = directory("rights-missing");
    let path = folder.join("token");
    write_token(&folder, "token", "first");
    let agent = Agent::start("a", &["--http-token-file", path.to_str().unwrap()]);
    let reload = |token| status(&agent.http.to_string(), "POST /v1/reload", token, "");
    write_token(&folder, "token", "second");
    assert_eq!(reload("first"), 200);
    fs::remove_file(path).unwrap();
    assert_eq!(["second", "first", "second"].map(reload), [409, 401, 409]);
}

const OLD: &str = "old-0123456789abcdef";
const NEW: &str = "new-0123456789abcdef";

impl Site {
    fn reload(&self) -> u16 {
        status(&self.http, "POST /v1/reload", "full", "")
    }

    /// Returns whether both listeners accept a token.
    fn accepts(&self, token: &str) -> bool {
        let own = status(&self.http, "GET /v1/info", token, "");
        assert_eq!(status(&self.consul, "GET /v1/agent/self", token, ""), own);
        own == 200
    }

    fn metrics(&self) -> String {
        read_all(send_head(&self.http, "GET /metrics", "Accept: text/plain", ""))
    }

    fn info(&self, key: &str) -> String {
        self.agent.ok(&["info", "--token-file", self.folder.join(key).to_str().unwrap()])
    }
}

#[test]
fn tokens_overlap_and_an_empty_file_revokes_them() {
    let site = Site::start("rights-overlap", "");
    for key in ["http_read_token_file", "http_service_token_file"] {
        for tokens in [&[OLD, NEW][..], &[NEW], &[]] {
            write_token(&site.folder, key, &tokens.join("\n"));
            assert_eq!(site.reload(), 200);
            for token in [OLD, NEW, ""] {
                assert_eq!(site.accepts(token), tokens.contains(&token), "{tokens:?}: {token}");
            }
        }
    }
    write_token(&site.folder, "http_token_file", "");
    assert_eq!(site.reload(), 409);
    assert!(site.accepts("full") && !site.accepts(""));
}

#[test]
fn replaced_token_needs_no_reload() {
    let site = Site::start("rights-reread", "");
    let mut stream = send(&site.http, "GET /v1/events", "service", "");
    assert_eq!(read_status(&mut stream), 200);
    write_token(&site.folder, "http_read_token_file", "");
    write_token(&site.folder, "http_service_token_file", NEW);
    until("a probe has the files read", || {
        site.metrics();
        site.agent.process.stderr().contains("applied the new tokens of http_service_token_file")
    });
    assert_eq!(["service", NEW].map(|it| site.accepts(it)), [false, true]);
    // This returns only if the stream has ended.
    read_all(stream);
    let reloaded = read_all(send(&site.http, "POST /v1/reload", "full", ""));
    assert!(reloaded.contains("http_service_token_file") && !site.accepts("read"), "{reloaded}");
}

#[test]
fn token_in_no_file_ends_without_a_request() {
    let site = Site::start("rights-revoked", "");
    let mut stream = send(&site.http, "GET /v1/events", "service", "");
    assert_eq!(read_status(&mut stream), 200);
    for (key, text) in [("http_service_token_file", NEW), ("http_read_token_file", "read")] {
        let path = site.folder.join(key);
        fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        fs::write(path, format!("\n{text}")).unwrap();
    }
    site.agent.until_log("applied the new tokens of http_service_token_file");
    // This returns only if the stream has ended.
    read_all(stream);
    let accepted = ["service", NEW, "", "read", "full"].map(|it| site.accepts(it));
    assert_eq!(accepted, [false, false, false, true, true]);
    assert!(site.info("http_token_file").contains("http_service_token_file: all users can"));
}

#[test]
fn commands_send_the_first_token() {
    let site = Site::start("rights-first", "");
    write_token(&site.folder, "http_read_token_file", NEW);
    assert_eq!(site.reload(), 200);
    write_token(&site.folder, "http_read_token_file", &format!("{NEW}\n{OLD}"));
    site.info("http_read_token_file");
    write_token(&site.folder, "http_service_token_file", OLD);
    assert_eq!(site.reload(), 409, "the second token is in two files");
}

#[test]
fn refused_tokens_are_counted_and_never_logged() {
    let site = Site::start("rights-refused", "");
    assert!(!site.accepts(OLD) && !site.accepts(NEW) && !site.accepts(""));
    assert_eq!(site.reload(), 200);
    assert!(site.metrics().contains("\nswim_http_tokens_refused_total 4\n"));
    until("it is logged", || site.agent.process.stderr().contains("reloaded"));
    let log = site.agent.process.stderr();
    assert_eq!(log.matches("wrong token").count(), 1, "{log}");
    assert!(!log.contains(OLD) && !log.contains(NEW), "{log}");
}

#[test]
fn failed_reload_is_a_problem_until_one_succeeds() {
    let site = Site::start("rights-failed", "");
    fs::write(site.folder.join("shop.toml"), "prot = 80").unwrap();
    assert_eq!(site.reload(), 409);
    let [full, read] = ["http_token_file", "http_read_token_file"].map(|it| site.info(it));
    assert!(full.contains("shop.toml:1") && !read.contains("shop.toml"), "{full}\n{read}");
    assert!(read.contains("the last reload has failed"), "{read}");
    assert!(site.metrics().contains("\nswim_reload_failed 1\n"));
    fs::remove_file(site.folder.join("shop.toml")).unwrap();
    assert_eq!(site.reload(), 200);
    assert!(!site.info("http_token_file").contains("the last reload has failed"));
    assert!(site.metrics().contains("\nswim_reload_failed 0\n"));
}

#[test]
fn added_services_cannot_keep_a_token_valid() {
    let site = Site::start("rights-room", "kv_member_limit = 1500");
    let tag = "t".repeat(800);
    let added = format!(r#"{{"Name": "app", "Tags": ["{tag}"]}}"#);
    assert_eq!(status(&site.consul, "PUT /v1/agent/service/register", "service", &added), 200);
    let configured = format!("[[services]]\nname = 'shop'\ntags = ['{tag}']");
    fs::write(site.folder.join("shop.toml"), configured).unwrap();
    assert_eq!(site.reload(), 409);
    write_token(&site.folder, "http_service_token_file", NEW);
    assert_eq!(site.reload(), 200);
    assert!(site.accepts(NEW) && !site.accepts("service"));
    assert!(site.info("http_token_file").contains("only the tokens were changed"));
}

#[test]
fn added_check_hides_no_configured_one() {
    let site = Site::start("rights-check-id", "");
    let register = |id| {
        let body = format!(r#"{{"Name": "zoo", "Check": {{"CheckID": "{id}", "TTL": "1h"}}}}"#);
        status(&site.consul, "PUT /v1/agent/service/register", "service", &body)
    };
    assert_eq!(["service:db", "service:shop"].map(register), [400, 200]);
    let configured = "[[services]]\nname = 'shop'\nchecks = [{ttl = '1h'}]";
    fs::write(site.folder.join("shop.toml"), configured).unwrap();
    assert_eq!(site.reload(), 200);
    let checks = read_all(send(&site.consul, "GET /v1/agent/checks", "read", ""));
    assert!(checks.contains("service:shop") && !checks.contains("zoo"), "{checks}");
}
