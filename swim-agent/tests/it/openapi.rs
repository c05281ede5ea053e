//! Tests of the OpenAPI description. `.ci/agents/openapi` compares it with the responses of an
//! agent.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use axum::Router;
use serde_json::{Value, json};
use swim_agent::admin::AdminApi;
use swim_cluster::{Node, Options};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::common::{Agent, text};
use crate::page;

const PATH: &str = "/v1/openapi.json";
const TOKEN: (&str, &str) = ("authorization", "Bearer secret");

/// Starts a service that has the API with a token below `/ops/swim`.
fn start_service() -> (Runtime, SocketAddr) {
    let runtime = Runtime::new().unwrap();
    let address = runtime.block_on(async {
        let builder = Node::builder().name("web-1").options(Options::local());
        let node = builder.bind("127.0.0.1:0".parse().unwrap()).spawn().await.unwrap();
        let api = AdminApi::new(node, "secret").router();
        let app = Router::new().nest_service("/ops/swim", api);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async { axum::serve(listener, app).await });
        address
    });
    (runtime, address)
}

fn service_document(address: SocketAddr) -> Value {
    let mut response = page::get(address, &format!("/ops/swim{PATH}"), &[TOKEN]);
    assert_eq!(response.headers()["content-type"], "application/json");
    serde_json::from_str(&response.body_mut().read_to_string().unwrap()).unwrap()
}

/// Returns the path, the method and the description of each operation.
fn operations(document: &Value) -> Vec<(&str, &str, &Value)> {
    let mut operations = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            operations.push((path.as_str(), method.as_str(), operation));
        }
    }
    operations
}

/// Adds the names of all schemas that a value refers to, directly or not.
fn collect_references(document: &Value, value: &Value, names: &mut BTreeSet<String>) {
    if let Some(Value::String(reference)) = value.get("$ref") {
        let name = reference.strip_prefix("#/components/schemas/").unwrap();
        let schema = &document["components"]["schemas"][name];
        assert!(schema.is_object(), "{name} is not defined");
        if names.insert(name.to_owned()) {
            collect_references(document, schema, names);
        }
    }
    let fields = value.as_object().into_iter().flat_map(|object| object.values());
    for child in fields.chain(value.as_array().into_iter().flatten()) {
        collect_references(document, child, names);
    }
}

#[test]
fn each_operation_is_complete() {
    let document = Agent::start("a", &[]).get(PATH);
    assert_eq!(document["openapi"], "3.1.0");
    assert_eq!(document["info"]["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(document["servers"], json!([{ "url": "/" }]));
    let mut ids = BTreeSet::new();
    for (path, method, operation) in operations(&document) {
        assert!(ids.insert(text(&operation["operationId"])), "{method} {path}: repeated ID");
        assert!(operation["responses"]["200"]["content"].is_object(), "{method} {path}");
        for parameter in operation["parameters"].as_array().into_iter().flatten() {
            assert!(parameter["description"].is_string(), "{method} {path}: {parameter}");
        }
    }
    assert!(ids.contains("listMembers") && ids.contains("watchEntries"), "{ids:?}");
    assert_eq!(ids.contains("listServices"), cfg!(feature = "catalog"));
}

#[test]
fn each_schema_serves_requests_or_responses() {
    let document = Agent::start("a", &[]).get(PATH);
    let (mut requests, mut responses) = (BTreeSet::new(), BTreeSet::new());
    for (_, _, operation) in operations(&document) {
        collect_references(&document, &operation["requestBody"], &mut requests);
        collect_references(&document, &operation["responses"], &mut responses);
    }
    assert_eq!(requests.intersection(&responses).next(), None, "one would replace the other");
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        assert!(requests.contains(name) || responses.contains(name), "{name} is not used");
        if responses.contains(name) {
            assert_ne!(schema["additionalProperties"], false, "{name} could get no new field");
        }
        assert!(!schema.to_string().contains("crate::"), "{name} has a link for rustdoc");
    }
}

#[test]
fn variants_are_enums_or_named_schemas() {
    let document = Agent::start("a", &[]).get(PATH);
    let schemas = &document["components"]["schemas"];
    for (name, schema) in schemas.as_object().unwrap() {
        for variant in schema["oneOf"].as_array().into_iter().flatten() {
            assert!(variant["$ref"].is_string(), "some generators fail on {name}: {variant}");
        }
    }
    assert_eq!(schemas["QueryDone"]["properties"]["type"]["const"], "done");
    #[cfg(feature = "catalog")]
    assert_eq!(schemas["ServiceStatus"]["enum"][0], "passing");
}

#[test]
fn agent_without_token_describes_it_as_optional() {
    let document = Agent::start("a", &[]).get(PATH);
    for (path, _, operation) in operations(&document) {
        assert_eq!(operation["security"], json!([{}, { "token": [] }]), "{path}");
    }
}

#[test]
fn embedded_description_has_prefix_and_no_catalog() {
    let (_runtime, address) = start_service();
    let document = service_document(address);
    assert_eq!(document["servers"], json!([{ "url": "/ops/swim" }]));
    assert!(document["paths"]["/v1/members"].is_object());
    assert_eq!(page::get(address, "/ops/swim/v1/services", &[TOKEN]).status(), 404);
    assert!(document["paths"]["/v1/services"].is_null());
}

#[test]
fn described_token_requirement_is_enforced() {
    let (_runtime, address) = start_service();
    let document = service_document(address);
    let mut open = Vec::new();
    for (path, _, operation) in operations(&document).into_iter().filter(|it| it.1 == "get") {
        let url = format!("/ops/swim{}", path.replace("{name}", "web-1"));
        let is_rejected = page::get(address, &url, &[]).status() == 401;
        assert_eq!(operation["security"] == json!([{ "token": [] }]), is_rejected, "{path}");
        assert_eq!(operation["responses"]["401"].is_object(), is_rejected, "{path}");
        if !is_rejected {
            open.push(path);
        }
    }
    assert_eq!(open, ["/healthz", "/metrics", "/readyz"]);
}
