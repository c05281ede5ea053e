//! The status of a service whose checks are edited.

use std::time::Duration;

use swim_catalog::{Catalog, Check, Service, Status};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use crate::support::{SECOND, alone, healthy, until};

async fn edit(catalog: &Catalog, checks: &[Check]) -> Vec<Status> {
    let mut web = Service::new("web", 80);
    web.checks = checks.to_vec();
    catalog.configure(vec![web]).await.unwrap();
    catalog.checks("web").iter().map(|check| check.status).collect()
}

async fn time_until_it_fails(catalog: &Catalog) -> f64 {
    until(|| healthy(catalog).is_empty()).await.as_secs_f64().round()
}

#[tokio::test(start_paused = true)]
async fn edited_ttl_neither_renews_nor_ends_a_report() {
    for (ttl, expected) in [(60, 40.0), (25, 10.0), (5, 5.0)] {
        let catalog = alone().await;
        edit(&catalog, &[Check::ttl(30 * SECOND)]).await;
        catalog.report("web", Ok(String::new())).unwrap();
        sleep(20 * SECOND).await;
        edit(&catalog, &[Check::ttl(ttl * SECOND)]).await;
        assert_eq!(time_until_it_fails(&catalog).await, expected, "{ttl}");
    }
}

#[tokio::test(start_paused = true)]
async fn added_check_keeps_the_status_until_its_result() {
    let (catalog, mut check) = (alone().await, Check::ttl(10 * SECOND));
    check.failures = Some(3);
    edit(&catalog, &[]).await;
    until(|| healthy(&catalog).len() == 1).await;
    assert_eq!(edit(&catalog, &[check]).await, [Status::Passing]);
    assert_eq!(time_until_it_fails(&catalog).await, 10.0);
}

#[tokio::test]
async fn edit_makes_no_instance_healthy() {
    let (catalog, ttl) = (alone().await, Check::ttl(600 * SECOND));
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let http = Check::http(format!("http://{}", silent.local_addr().unwrap()));
    edit(&catalog, std::slice::from_ref(&ttl)).await;
    assert_eq!(edit(&catalog, &[http.clone(), ttl.clone()]).await, [Status::Starting; 2]);
    catalog.report("web", Err(String::new())).unwrap();
    assert_eq!(edit(&catalog, &[Check::ttl(SECOND)]).await, [Status::Critical]);
    assert_eq!(edit(&catalog, &[http]).await, [Status::Critical]);
}

#[tokio::test]
async fn edited_check_needs_no_new_successes() {
    let (catalog, server) = (alone().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let mut check = Check::tcp(server.local_addr().unwrap().to_string());
    edit(&catalog, std::slice::from_ref(&check)).await;
    until(|| healthy(&catalog).len() == 1).await;
    check.successes = Some(100);
    let mut added = check.clone();
    added.interval = Some(Duration::from_secs(60));
    assert_eq!(edit(&catalog, &[check, added]).await, [Status::Passing; 2]);
    until(|| catalog.checks("web").iter().all(|check| check.output == "connected")).await;
    assert_eq!(healthy(&catalog), ["n1"]);
}

#[tokio::test]
async fn edited_slow_check_is_not_taken_for_hanging() {
    let (catalog, server) = (alone().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let service = |id: usize, server: &TcpListener, timeout: u32| {
        let mut check = Check::http(format!("http://{}", server.local_addr().unwrap()));
        (check.interval, check.timeout) = (Some(3_600 * SECOND), Some(timeout * SECOND));
        let mut service = Service::new(format!("web{id:02}"), 80);
        service.checks.push(check);
        service
    };
    let answer = async |status: u16, delay: Duration| {
        let (mut stream, _) = server.accept().await.unwrap();
        sleep(delay).await;
        let _ = stream.write_all(format!("HTTP/1.1 {status} X\r\n\r\n").as_bytes()).await;
        let _ = stream.shutdown().await;
        until(|| catalog.checks("web00")[0].output.contains(&status.to_string())).await;
    };
    catalog.limit_checks(12);
    catalog.register(service(0, &server, 600)).await.unwrap();
    answer(200, SECOND).await;
    catalog.register(service(0, &server, 601)).await.unwrap();
    catalog.configure((1..40).map(|id| service(id, &silent, 600)).collect()).await.unwrap();
    answer(202, SECOND / 2).await;
}

#[tokio::test]
async fn slow_check_repeats_with_unlimited_descriptors() {
    let (catalog, server) = (alone().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    catalog.limit_checks(usize::MAX);
    let mut check = Check::http(format!("http://{}", server.local_addr().unwrap()));
    check.interval = Some(SECOND / 20);
    let mut service = Service::new("web", 80);
    service.checks.push(check);
    catalog.register(service).await.unwrap();

    // After a timeout, the check gets a share of the descriptors only.
    timeout(30 * SECOND, async {
        let _timed_out = server.accept().await.unwrap();
        server.accept().await.unwrap()
    })
    .await
    .expect("a second run");
}
