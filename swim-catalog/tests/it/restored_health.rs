//! The status of the checks that the agent runs, across restarts.
#![cfg(target_os = "linux")]

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use swim_catalog::{Catalog, Check, Service, Status};
use swim_cluster::swim_transport::Network;

use crate::storage::{directory, start};
use crate::support::{SECOND, node, until};

/// Returns a data directory in which the check of `web` passes, and the server for that check.
async fn passing(name: &str, edit: fn(&mut Check)) -> (PathBuf, TcpListener) {
    let (directory, server) = (directory(name), TcpListener::bind("127.0.0.1:0").unwrap());
    let mut web = Service::new("web", 1);
    web.checks.push(Check::tcp(server.local_addr().unwrap().to_string()));
    web.checks[0].interval = Some(3_600 * SECOND);
    edit(&mut web.checks[0]);
    let catalog = start(&directory).await;
    catalog.register(web).await.unwrap();
    until(|| !catalog.checks("web")[0].output.is_empty()).await;
    catalog.save().await.unwrap();
    (directory, server)
}

/// Closes a server. Returns both ends of a connection, which keeps its port from other tests.
fn close(server: TcpListener) -> [TcpStream; 2] {
    let client = TcpStream::connect(server.local_addr().unwrap()).unwrap();
    let is_own = |it: &TcpStream| it.peer_addr().ok() == client.local_addr().ok();
    let accepted = server.incoming().map(Result::unwrap).find(is_own).unwrap();
    [client, accepted]
}

/// Returns the status in a run that gets no result.
async fn restored(directory: &Path) -> Status {
    let node = node(&Network::new(), 1, "n1").await;
    let catalog = Catalog::start_offline(&node, Some(directory)).await;
    catalog.save().await.unwrap();
    catalog.checks("web")[0].status
}

#[tokio::test]
async fn passing_returns_only_in_the_next_run() {
    let (directory, _server) = passing("next-run", |_| {}).await;
    assert_eq!(restored(&directory).await, Status::Passing);
    assert_eq!(restored(&directory).await, Status::Starting);
}

#[tokio::test]
async fn passing_needs_recent_stamp_of_this_boot() {
    let (directory, _server) = passing("stamps", |_| {}).await;
    let path = directory.join("reports.jsonl");
    let text = fs::read_to_string(&path).unwrap();
    let stamp: Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
    let at = stamp["at"].as_u64().unwrap();
    let with = |field: &str, value: Value| {
        let mut stamp = stamp.clone();
        stamp[field] = value;
        format!("{text}{stamp}\n")
    };
    let after_rollback = text.split_inclusive('\n').filter(|it| !it.contains("boot")).collect();
    for contents in [
        with("boot", json!("another")),
        with("epoch", json!(7)),
        with("uptime", json!(u64::MAX)),
        with("at", json!(at - 61_000)),
        with("at", json!(at + 600_000)),
        format!("{text}{{damaged\n{stamp}\n"),
        after_rollback,
    ] {
        fs::write(&path, &contents).unwrap();
        assert_eq!(restored(&directory).await, Status::Starting, "{contents}");
    }
    fs::write(&path, with("at", json!(at - 1))).unwrap();
    assert_eq!(restored(&directory).await, Status::Passing);
}

#[tokio::test]
async fn failures_count_across_restarts() {
    let (directory, server) = passing("streak", |check| check.failures = Some(2)).await;
    let _port = close(server);
    let second = start(&directory).await;
    until(|| second.checks("web")[0].output.contains("refused")).await;
    assert_eq!(second.checks("web")[0].status, Status::Passing);
    second.save().await.unwrap();
    drop(second);
    let third = start(&directory).await;
    until(|| third.checks("web")[0].status == Status::Critical).await;
    third.save().await.unwrap();
    drop(third);
    for _ in 0..2 {
        assert_eq!(restored(&directory).await, Status::Critical);
    }
}

#[tokio::test]
async fn unstored_failure_overrides_the_initial_status() {
    let (directory, server) =
        passing("unstored", |it| it.initial_status = Some(Status::Passing)).await;
    let _port = close(server);
    let blocked = directory.join(".reports.jsonl.new");
    fs::create_dir(&blocked).unwrap();
    let second = start(&directory).await;
    until(|| second.checks("web")[0].status == Status::Critical).await;
    second.save().await.unwrap_err();
    drop(second);
    fs::remove_dir(blocked).unwrap();
    assert_eq!(restored(&directory).await, Status::Critical);
}

/// Returns the statuses of these checks of `web`, in a run that gets no result.
async fn restored_as(directory: &Path, checks: Value) -> Vec<Status> {
    let web = serde_json::from_value(json!({"name": "web", "checks": checks})).unwrap();
    let node = node(&Network::new(), 1, "n1").await;
    let catalog = Catalog::start_offline(&node, Some(directory)).await;
    catalog.configure(vec![web]).await.unwrap();
    catalog.save().await.unwrap();
    catalog.checks("web").iter().map(|check| check.status).collect()
}

#[tokio::test]
async fn only_an_edited_target_loses_its_status() {
    let (first, server) = passing("edited", |it| it.failures_before_warning = Some(1)).await;
    for (key, value, expected) in [
        ("failures_before_warning", json!(2), Status::Passing),
        ("failures", json!(5), Status::Passing),
        ("interval", json!("1s"), Status::Passing),
        ("name", json!("port"), Status::Passing),
        ("tcp_use_tls", json!(true), Status::Starting),
        ("tcp", json!("127.0.0.1:1"), Status::Starting),
    ] {
        let copy = directory(&format!("edited-{key}"));
        fs::copy(first.join("reports.jsonl"), copy.join("reports.jsonl")).unwrap();
        let mut check = json!({"tcp": server.local_addr().unwrap()});
        check[key] = value;
        assert_eq!(restored_as(&copy, json!([check])).await, [expected], "{key}");
    }
}

/// Stored files have these keys.
#[tokio::test]
async fn keys_of_earlier_releases_are_read_and_written() {
    for (hash, check) in [
        ("9dc789308b12b5f3", json!({"grpc": "127.0.0.1:1", "interval": "200ms"})),
        ("ffbb2814b8db8f90", json!({"tcp": "127.0.0.1:1", "failures_before_warning": 2})),
        ("f4dc987b85175328", json!({"http": "http://127.0.0.1:1", "method": "GET"})),
    ] {
        let (directory, key) = (directory(hash), json!(format!("web\n\n\n{hash}-0")));
        let path = directory.join("reports.jsonl");
        fs::write(&path, json!({"id": key, "at": 1, "status": "critical"}).to_string()).unwrap();
        // A failure that no check claims would pass to both.
        let statuses = restored_as(&directory, json!([check, {"tcp": "127.0.0.1:2"}])).await;
        assert_eq!(statuses, [Status::Critical, Status::Starting], "{check}");
        let text = fs::read_to_string(&path).unwrap();
        let last: Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
        assert_eq!((&last["id"], &last["status"]), (&key, &json!("critical")));
    }
}
