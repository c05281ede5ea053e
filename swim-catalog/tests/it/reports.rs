//! Reports to TTL checks across restarts.

use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::json;
use swim_catalog::{Catalog, Check, Service, Status};
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::storage::{directory, shown, start};
use crate::support::{SECOND, node, until};

fn worker(id: &str) -> Service {
    let mut worker = Service::new(id, 1);
    worker.checks.push(Check::ttl(60 * SECOND));
    worker
}

/// Starts a catalog with these workers in its configuration.
async fn with_workers(directory: &Path, ids: &[&str]) -> Catalog {
    let catalog = start(directory).await;
    catalog.configure(ids.iter().map(|id| worker(id)).collect()).await.unwrap();
    sleep(SECOND).await;
    catalog
}

#[tokio::test(start_paused = true)]
async fn last_report_survives_a_restart() {
    let directory = directory("reports");
    let first = with_workers(&directory, &["file", "silent"]).await;
    for id in ["failed", "passed", "renewed"] {
        first.register(worker(id)).await.unwrap();
        first.report(id, Ok(String::new())).unwrap();
    }
    first.report("file", Ok(String::new())).unwrap();
    sleep(SECOND).await;
    first.report("failed", Err("broken".to_owned())).unwrap();
    first.deregister("renewed").await.unwrap();
    first.register(worker("renewed")).await.unwrap();
    first.save().await.unwrap();
    drop(first);
    for _ in 0..2 {
        let next = with_workers(&directory, &["file", "silent"]).await;
        let expected =
            "failed critical, file passing, passed passing, renewed starting, silent starting";
        assert_eq!(shown(&next).join(", "), expected);
        assert_eq!(next.checks("failed")[0].output, "broken");
        next.save().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn restart_does_not_extend_a_report() {
    let (directory, now) = (directory("ages"), SystemTime::now());
    let line = |id, at: SystemTime| {
        let at = at.duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
        json!({"id": id, "at": at, "status": "passing"}).to_string()
    };
    let lines = [
        line("expired", now - 61 * SECOND),
        "{damaged".to_owned(),
        line("future", now + 600 * SECOND),
        line("valid", now - 20 * SECOND),
    ];
    fs::write(directory.join("reports.jsonl"), lines.join("\n")).unwrap();
    let catalog = with_workers(&directory, &["expired", "future", "valid"]).await;
    assert_eq!(shown(&catalog), ["expired starting", "future passing", "valid passing"]);
    assert!(until(|| shown(&catalog)[2] == "valid critical").await < 40 * SECOND);
    sleep(60 * SECOND).await;
    assert_eq!(shown(&catalog)[1], "future critical");
}

#[tokio::test(start_paused = true)]
async fn failure_that_cannot_be_stored_revokes_the_report() {
    let directory = directory("revoked");
    let first = with_workers(&directory, &["web"]).await;
    first.report("web", Ok(String::new())).unwrap();
    first.save().await.unwrap();
    drop(first);
    fs::create_dir(directory.join(".reports.jsonl.new")).unwrap();
    let second = with_workers(&directory, &["web"]).await;
    assert_eq!(shown(&second), ["web passing"]);
    second.report("web", Err(String::new())).unwrap();
    sleep(SECOND).await;
    assert_eq!(shown(&with_workers(&directory, &["web"]).await), ["web starting"]);
    fs::remove_dir(directory.join(".reports.jsonl.new")).unwrap();
    sleep(5 * SECOND).await;
    assert_eq!(shown(&with_workers(&directory, &["web"]).await), ["web critical"]);
}

#[tokio::test(start_paused = true)]
async fn frequent_renewals_are_merged() {
    let directory = directory("renewals");
    let (catalog, output) = (with_workers(&directory, &["web"]).await, "x".repeat(500));
    for _ in 0..1_000 {
        catalog.report("web", Ok(output.clone())).unwrap();
        sleep(SECOND / 1_000).await;
    }
    assert!(fs::metadata(directory.join("reports.jsonl")).unwrap().len() < 100_000);
}

#[tokio::test(start_paused = true)]
async fn stored_report_follows_its_edited_check() {
    let [a, b] = [60, 90].map(|seconds| Check::ttl(seconds * SECOND));
    let mut named = b.clone();
    named.id = Some("b".to_owned());
    let web = |checks: &[&Check]| {
        let mut web = Service::new("web", 1);
        web.checks.extend(checks.iter().copied().cloned());
        vec![web]
    };
    for (edited, outputs) in [(&[&a, &named][..], "ab"), (&[&b, &a], "ba"), (&[&b], "b")] {
        let directory = directory(&format!("edited-{outputs}"));
        let first = start(&directory).await;
        first.configure(web(&[&a, &b])).await.unwrap();
        first.report_to_check("service:web:1", Status::Critical, "a").unwrap();
        first.report_to_check("service:web:2", Status::Passing, "b").unwrap();
        first.configure(web(edited)).await.unwrap();
        first.save().await.unwrap();
        drop(first);
        let next = start(&directory).await;
        next.configure(web(edited)).await.unwrap();
        assert_eq!(String::from_iter(next.checks("web").into_iter().map(|it| it.output)), outputs);
    }
}

#[tokio::test(start_paused = true)]
async fn initial_status_revives_no_expired_check() {
    let (directory, mut workers) = (directory("initial"), vec![worker("old"), worker("silent")]);
    workers.iter_mut().for_each(|it| it.checks[0].initial_status = Some(Status::Passing));
    let old = json!({"id": "old", "at": 1, "status": "passing"});
    fs::write(directory.join("reports.jsonl"), old.to_string()).unwrap();
    for expected in [[false, true], [false, false]] {
        let catalog = start(&directory).await;
        catalog.configure(workers.clone()).await.unwrap();
        assert_eq!(["old", "silent"].map(|id| catalog.checks(id)[0].status.is_healthy()), expected);
        sleep(61 * SECOND).await;
        catalog.save().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn no_edit_revives_an_expired_check() {
    let edits: [fn(&mut Check); 2] = [
        |check| check.ttl = Some(3_600 * SECOND),
        |check| {
            check.id = Some("renamed".to_owned());
            check.initial_status = Some(Status::Passing);
        },
    ];
    for edit in edits {
        let (directory, mut web) = (directory("revived"), worker("web"));
        let first = with_workers(&directory, &["web"]).await;
        first.report("web", Ok(String::new())).unwrap();
        // The wall clock does not follow, as if it were set back.
        sleep(62 * SECOND).await;
        drop(first);
        edit(&mut web.checks[0]);
        let next = start(&directory).await;
        next.configure(vec![web]).await.unwrap();
        assert_eq!(next.checks("web")[0].status, Status::Critical);
        next.save().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn first_write_has_all_services_with_status() {
    let (directory, configured) = (directory("first-write"), [worker("file")]);
    let first = with_workers(&directory, &["file"]).await;
    first.register(worker("stored")).await.unwrap();
    for id in ["file", "stored"] {
        first.report(id, Ok(String::new())).unwrap();
    }
    first.save().await.unwrap();
    drop(first);
    let node = node(&Network::new(), 1, "n1").await;
    let next = Catalog::start_before(&node, Some(&directory), &configured).await;
    next.configure(configured.to_vec()).await.unwrap();
    sleep(SECOND).await;
    assert_eq!(shown(&next), ["file passing", "stored passing"]);
    assert_eq!(node.kv().of("n1").unwrap().version(), 1);
}

#[tokio::test(start_paused = true)]
async fn moved_expired_or_torn_failure_revives_nothing() {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    let line = |id, at, status| json!({"id": id, "at": at, "status": status, "ttl": "1m"});
    let passing = line("web", now, "passing");
    for lines in [
        format!("{passing}\n{}", line("web\n1", now, "critical")),
        line("web\n\nformer-id", now - 61_000, "passing").to_string(),
        format!("{passing}\n{}", r#"{"id":"web","at":1"#),
    ] {
        let (directory, mut web) = (directory("doubtful"), worker("web"));
        web.checks[0].initial_status = Some(Status::Passing);
        fs::write(directory.join("reports.jsonl"), &lines).unwrap();
        let catalog = start(&directory).await;
        catalog.configure(vec![web]).await.unwrap();
        assert!(!catalog.checks("web")[0].status.is_healthy(), "{lines}");
        catalog.save().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn save_restores_deleted_services() {
    let (directory, network) = (directory("save-deleted"), Network::new());
    let transport = network.bind(crate::support::address(1)).unwrap();
    let builder = swim_cluster::Node::builder().name("n1").data_dir(&directory);
    let node = builder.transport(transport).spawn().await.unwrap();
    let catalog = Catalog::start(&node, Some(&directory)).await;
    catalog.register(worker("job")).await.unwrap();
    fs::remove_file(directory.join("services.json")).unwrap();
    catalog.save().await.unwrap();
    assert!(fs::read_to_string(directory.join("services.json")).unwrap().contains("job"));
}

#[tokio::test(start_paused = true)]
async fn stopped_node_stores_no_further_reports() {
    let (directory, node) = (directory("stopped"), node(&Network::new(), 1, "n1").await);
    let catalog = Catalog::start(&node, Some(&directory)).await;
    catalog.register(worker("job")).await.unwrap();
    catalog.report("job", Ok(String::new())).unwrap();
    catalog.save().await.unwrap();
    node.abort().await;

    let stored = || fs::read_to_string(directory.join("reports.jsonl")).unwrap();
    let before = stored();
    catalog.report("job", Err("broken".to_owned())).unwrap();
    sleep(120 * SECOND).await;
    assert_eq!(stored(), before);
}
