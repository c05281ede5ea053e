//! The requests and fields on which Nomad, Ansible, consulrs and public definitions depend.

use serde_json::{Value, json};
use swim_catalog::{Catalog, Check, Status};
use swim_cluster::swim_transport::Network;

use crate::checks::{head, result, scripted};
use crate::consul_clients::{Client, REGISTER};
use crate::storage::{directory, start};
use crate::support::{alone, node, until};

async fn converted(mut check: Value) -> Check {
    let catalog = alone().await;
    check["Interval"] = json!("1s");
    Client::new(&catalog)
        .put(REGISTER, json!({"Name": "web", "Kind": "typical", "Check": check}))
        .await;
    catalog.own_service("web").unwrap().service.checks[0].clone()
}

#[tokio::test(start_paused = true)]
async fn fields_without_effect_read_back_as_registered() {
    let client = Client::new(&alone().await);
    for (overrides, warning) in [(true, 1), (false, 0), (false, 5)] {
        let weights = json!({"Passing": 5, "Warning": warning});
        let service = json!({"Name": "web", "EnableTagOverride": overrides, "Weights": weights});
        client.put(REGISTER, service).await;
        let check = json!({"Name": "disk", "ServiceID": "web", "TTL": "1h"});
        client.put("agent/check/register", check).await;
        let read = &client.get("agent/services").await["web"];
        assert_eq!((&read["EnableTagOverride"], &read["Weights"]), (&json!(overrides), &weights));
    }
}

#[tokio::test]
async fn fields_without_effect_survive_a_restart() {
    let (directory, weights) = (directory("echoes"), json!({"Passing": 5, "Warning": 2}));
    let service = json!({
        "Name": "web", "Address": "Web.test", "EnableTagOverride": true, "Weights": weights,
        "Check": {"TTL": "90.5s", "DeregisterCriticalServiceAfter": "1h"},
    });
    Client::new(&start(&directory).await).put(REGISTER, service).await;
    let read = &Client::new(&start(&directory).await).get("agent/services").await["web"];
    assert_eq!((&read["EnableTagOverride"], &read["Weights"]), (&json!(true), &weights));
}

/// Waits until `db` is published with this status, and returns its reason.
async fn reason(catalog: &Catalog, status: Status) -> String {
    let found = || catalog.infos(None).into_iter().find(|it| it.status == status);
    until(|| found().is_some()).await;
    found().unwrap().reason.unwrap_or_default()
}

async fn fail_with_output(client: &Client) {
    client.put(REGISTER, json!({"Name": "db", "Port": 1, "Check": {"TTL": "1h"}})).await;
    let report = json!({"Status": "critical", "Output": "secret"});
    client.put("agent/check/update/service:db", report).await;
}

#[tokio::test]
async fn reported_output_stays_local_across_a_restart() {
    let directory = directory("script-output");
    let first = start(&directory).await;
    fail_with_output(&Client::new(&first)).await;
    first.save().await.unwrap();
    assert_eq!(first.checks("db")[0].output, "secret");
    drop(first);

    let next = start(&directory).await;
    assert_eq!(reason(&next, Status::Critical).await, "ttl: critical");
    assert_eq!(next.checks("db")[0].output, "secret");
    Client::new(&next).put("agent/check/warn/service:db?note=slow", Value::Null).await;
    assert_eq!(reason(&next, Status::Warning).await, "ttl: slow");
}

#[tokio::test(start_paused = true)]
async fn reported_output_is_published_only_on_request() {
    let node = node(&Network::new(), 1, "n1").await;
    let sharing = Catalog::start_with_shared_output(&node, None, &[]).await;
    for (catalog, expected) in [(alone().await, "ttl: critical"), (sharing, "ttl: secret")] {
        fail_with_output(&Client::new(&catalog)).await;
        assert_eq!(reason(&catalog, Status::Critical).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn password_in_a_url_becomes_a_header() {
    for (user, header) in
        [("a:b%40c@", Some("Basic YTpiQGM=")), ("a@", Some("Basic YTo=")), ("", None)]
    {
        let check = converted(json!({"HTTP": format!("http://{user}127.0.0.1:1/@me")})).await;
        assert_eq!(check.http.unwrap(), "http://127.0.0.1:1/@me");
        assert_eq!(check.headers.get("Authorization").map(String::as_str), header);
    }
    let headers = json!({"authorization": ["own"], "Connection": ["keep-alive"]});
    let both = json!({"HTTP": "http://a:b@127.0.0.1:1", "Header": headers});
    assert_eq!(json!(converted(both).await.headers), json!({"authorization": "own"}));
}

#[tokio::test(start_paused = true)]
async fn nomad_finds_the_version_and_no_mesh() {
    let agent = Client::new(&alone().await).get("agent/self").await;
    assert_eq!(agent["Config"]["Version"], "1.8.0");
    assert_eq!(agent["Member"]["Tags"]["build"], "1.8.0:swim");
    assert_eq!(agent["DebugConfig"]["ConnectEnabled"], false);
}

#[tokio::test]
async fn disabled_redirect_fails_the_check() {
    let (url, _) = scripted(|_| vec![head(302, 0)]).await;
    let check = converted(json!({"HTTP": url, "DisableRedirects": true})).await;
    assert_eq!(result(check).await, (false, "HTTP 302 Found".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn tcp_check_keeps_tls_and_both_thresholds() {
    let given = json!({
        "TCP": "127.0.0.1:1", "GRPC": "127.0.0.1:1", "TCPUseTLS": true, "TLSSkipVerify": true,
        "FailuresBeforeWarning": 1, "FailuresBeforeCritical": 3, "service_id": "web",
    });
    let check = converted(given).await;
    assert!(check.tcp_use_tls && check.tls_skip_verify && check.grpc.is_none());
    assert_eq!((check.failures_before_warning, check.failures), (Some(1), Some(3)));
}

#[tokio::test(start_paused = true)]
async fn consulrs_gets_the_fields_of_its_types() {
    let client = Client::new(&alone().await);
    client.put(REGISTER, json!({"Name": "web", "Address": "10.0.0.1", "Ns": null})).await;
    let check = json!({"Name": "disk", "ServiceId": "web", "TTL": "1h", "H2PING": null});
    client.put("agent/check/register", check).await;
    client.put("agent/check/pass/disk?", json!({"note": "fine"})).await;
    client.put("agent/check/update/disk?", json!({"Status": "passing"})).await;

    let health = &client.get("agent/health/service/name/web?").await[0];
    assert!(health["AggregatedStatus"] == "passing" && health["Checks"].is_array());
    // Its type for these is a map of texts, so it cannot read any.
    assert!(!health["Service"].as_object().unwrap().contains_key("TaggedAddresses"));
    let features = "wait=1s&index=1&cached&consistent";
    let nodes = client.get(&format!("catalog/nodes?{features}&filter=Node == n1")).await;
    let services = client.get(&format!("catalog/node-services/n1?{features}")).await;
    assert!(services["Services"].is_array());
    for node in [&nodes[0], &services["Node"]] {
        assert!(["Address", "Datacenter", "ID", "Node"].iter().all(|key| node[key].is_string()));
        assert!(node["CreateIndex"].is_u64() && node["ModifyIndex"].is_u64());
    }
}
