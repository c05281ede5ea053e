//! Tests of the HTTP API in the axum application of a service.

use std::future::Future;
use std::net::SocketAddr;

use axum::Router;
use axum::routing::get;
use swim_agent::admin::AdminApi;
use swim_cluster::diagnostics::MetricKind;
use swim_cluster::{Node, Options};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

use crate::common::{TIMEOUT, run, stderr, stdout, until};
use crate::page;

/// A service with a node, whose application has the node's API.
struct Service {
    runtime: Runtime,
    node: Node,
    address: SocketAddr,
}

impl Service {
    /// Starts a service. `mount` adds the API to its application.
    fn start(mount: impl FnOnce(Router, Node) -> Router) -> Self {
        let runtime = Runtime::new().unwrap();
        let (node, address) = runtime.block_on(async {
            let node = start_node().await;
            let app = mount(Router::new().route("/", get("service")), node.clone());
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            tokio::spawn(async { axum::serve(listener, app).await });
            (node, address)
        });
        Self { runtime, node, address }
    }

    fn status(&self, path: &str, headers: &[(&str, &str)]) -> u16 {
        page::get(self.address, path, headers).status().as_u16()
    }

    fn text(&self, path: &str) -> String {
        page::get(self.address, path, &[]).body_mut().read_to_string().unwrap()
    }
}

async fn start_node() -> Node {
    let builder = Node::builder().name("web-1").options(Options::local());
    builder.bind("127.0.0.1:0".parse().unwrap()).spawn().await.unwrap()
}

/// Returns the API without a token.
fn open_api(node: Node) -> Router {
    AdminApi::without_token(node).router()
}

async fn within_timeout<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("it is done in time")
}

#[test]
fn member_list_shows_a_standby() {
    let service = Service::start(|_, node| open_api(node));
    let address = service.address.to_string();
    for (is_standby, state) in [(true, "  alive (standby)  "), (false, "  alive  ")] {
        service.runtime.block_on(service.node.set_standby(is_standby)).unwrap();
        let list = service.text("/v1/members");
        assert!(list.contains(&format!(r#""state":"alive","standby":{is_standby}"#)), "{list}");
        let table = stdout(&run(&["members", "--http-addr", &address]));
        assert!(table.contains(state), "{table}");
    }
}

#[test]
fn page_loads_below_a_prefix() {
    let nested = Service::start(|app, node| app.nest("/swim", open_api(node)));
    page::assert_complete(nested.address, "/swim");
    let service = Service::start(|app, node| app.nest_service("/ops/swim", open_api(node)));
    page::assert_complete(service.address, "/ops/swim");
    page::assert_complete(service.address, "/ops/swim/");
    assert!(service.text("/ops/swim/v1/members").contains("web-1"));
}

#[test]
fn mounted_api_leaves_other_paths_alone() {
    let api = |node| AdminApi::new(node, "secret").router();
    let nest = |app: Router, node| app.nest("/swim", api(node));
    let merge = |_, node| Router::new().route("/own", get("service")).merge(api(node));
    let (nested, merged) = (Service::start(nest), Service::start(merge));
    let foreign = [("origin", "http://example.com")];
    assert_eq!(nested.status("/", &foreign), 200);
    assert_eq!(merged.status("/own", &foreign), 200);
    for service in [&nested, &merged] {
        assert_eq!(service.status("/unknown", &foreign), 404);
    }
    assert_eq!(nested.status("/swim/unknown", &[]), 404);
    assert_eq!(merged.status("/v1/members", &[("authorization", "Bearer secret")]), 200);
}

#[test]
fn commands_work_with_a_merged_api() {
    let service = Service::start(|_, node| open_api(node));
    let address = service.address.to_string();
    for (command, expected) in [("members", "web-1"), ("info", "swim")] {
        let output = run(&[command, "--http-addr", &address]);
        assert!(stdout(&output).contains(expected), "{}", stderr(&output));
    }
}

#[test]
fn errors_name_the_builder_and_no_flags() {
    let service = Service::start(|_, node| open_api(node));
    let output = run(&["keys", "list", "--http-addr", &service.address.to_string()]);
    assert_eq!(stderr(&output), "error: this agent has no keyring (NodeBuilder::seal)\n");
}

#[test]
fn mounted_api_rejects_foreign_requests() {
    let open = Service::start(|app, node| app.nest("/swim", open_api(node)));
    let closed =
        Service::start(|app, node| app.nest("/swim", AdminApi::new(node, "secret\n").router()));
    let layered = Service::start(|app, node| {
        app.nest("/swim", AdminApi::without_token(node).any_host().router())
    });
    let members = "/swim/v1/members";
    let named = ("host", "web.example.com");
    let token = ("authorization", "Bearer secret");
    assert_eq!(open.status(members, &[]), 200);
    assert_eq!(open.status(members, &[named]), 403, "DNS rebinding");
    assert_eq!(closed.status(members, &[]), 401);
    assert_eq!(closed.status(members, &[("authorization", "Bearer secre")]), 401);
    assert_eq!(closed.status(members, &[token, named]), 200);
    assert_eq!(closed.status("/swim/readyz", &[]), 200);
    assert_eq!(layered.status(members, &[named]), 200);
    for service in [&open, &closed, &layered] {
        let foreign = ("origin", "http://example.com");
        assert_eq!(service.status(members, &[token, foreign]), 403);
    }
}

#[test]
fn empty_token_accepts_no_request() {
    let service = Service::start(|_, node| AdminApi::new(node, " \n").router());
    assert_eq!(service.status("/v1/members", &[]), 401);
    for value in ["Bearer", "Bearer ", "Bearer  ", "Bearer \"\""] {
        assert_eq!(service.status("/v1/members", &[("authorization", value)]), 401, "{value:?}");
    }
}

#[test]
fn router_is_built_without_a_runtime() {
    let nodes = Runtime::new().unwrap();
    let router = open_api(nodes.block_on(start_node()));
    let server = Runtime::new().unwrap();
    let listener = server.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    server.spawn(async { axum::serve(listener, router).await });
    until("samples are taken", || {
        let mut response = page::get(address, "/v1/series", &[]);
        response.body_mut().read_to_string().unwrap().contains("alive")
    });
}

#[test]
fn dropped_router_releases_its_node() {
    Runtime::new().unwrap().block_on(async {
        let node = start_node().await;
        let mut members = node.watch();
        let router = open_api(node.clone());
        drop((node, router));
        // The sampling task has a `Node` too, so the node stops only if that task has ended.
        within_timeout(async { while members.changed().await.is_ok() {} }).await;
    });
}

#[test]
fn leaving_ends_event_streams_and_the_server() {
    Runtime::new().unwrap().block_on(async {
        let node = start_node().await;
        let router = open_api(node.clone());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stop, stopped) = oneshot::channel();
        let leave = async move {
            stopped.await.unwrap();
            node.leave().await.unwrap();
        };
        let serve = async { axum::serve(listener, router).with_graceful_shutdown(leave).await };
        let server = tokio::spawn(serve);
        client.write_all(b"GET /v1/events HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        let mut start = [0; 15];
        client.read_exact(&mut start).await.unwrap();
        assert_eq!(&start, b"HTTP/1.1 200 OK");
        stop.send(()).unwrap();
        within_timeout(server).await.unwrap().unwrap();
    });
}

#[test]
fn leaving_by_request_keeps_the_service_running() {
    let service = Service::start(|app, node| app.nest("/swim", open_api(node)));
    let url = format!("http://{}/swim/v1/leave", service.address);
    let config = ureq::Agent::config_builder().proxy(None).timeout_global(Some(TIMEOUT)).build();
    let mut response = config.new_agent().post(url).send_empty().unwrap();
    let text = response.body_mut().read_to_string().unwrap();
    assert_eq!(text, r#"{"left":true,"name":"web-1","cluster":"swim"}"#);
    service.runtime.block_on(within_timeout(service.node.stopped()));
    assert_eq!(service.status("/", &[]), 200);
    for path in ["/swim/healthz", "/swim/readyz"] {
        assert_eq!(service.status(path, &[]), 503, "{path}");
    }
}

#[test]
fn library_and_endpoint_have_the_same_metrics() {
    let service = Service::start(|app, node| app.nest("/swim", open_api(node)));
    let info = service.runtime.block_on(service.node.info()).unwrap();
    let text = service.text("/swim/metrics");
    let lines: Vec<&str> = text.lines().collect();
    let mut count = 0;
    for metric in info.metrics() {
        let kind = if metric.kind == MetricKind::Counter { "counter" } else { "gauge" };
        assert!(lines.contains(&&*format!("# HELP {} {}", metric.name, metric.help)), "{metric}");
        assert!(lines.contains(&&*format!("# TYPE {} {kind}", metric.name)), "{metric}");
        let line = metric.to_string();
        let (sample, _) = line.rsplit_once(' ').unwrap();
        let has_sample = |line: &&str| line.rsplit_once(' ').is_some_and(|(it, _)| it == sample);
        assert_eq!(lines.iter().filter(|line| has_sample(line)).count(), 1, "{metric}");
        count += 1;
    }
    assert!(count > 100, "{count}");
    assert!(lines.contains(&r#"swim_members{state="alive"} 1"#));
    assert!(info.metrics().any(|metric| metric.to_string() == "swim_ready 1.0"));
}
