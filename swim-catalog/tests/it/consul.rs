//! The blocking queries of Consul's API, without sockets. Virtual time.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use swim_catalog::{Catalog, Service, consul};
use swim_cluster::swim_transport::Network;
use swim_util::input_end::InputEnd;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tower_service::Service as _;

use crate::support::{SECOND, alone, cluster};

#[derive(Debug)]
struct Answer {
    index: u64,
    took: Duration,
    /// How often the query was woken.
    wakes: usize,
}

fn query(router: &Router, service: &str, index: u64) -> JoinHandle<Answer> {
    let path = format!("/v1/health/service/{service}?index={index}&wait=30s");
    let call = router.clone().call(Request::get(path).body(Body::empty()).unwrap());
    tokio::spawn(async move {
        let (start, mut call, mut polls) = (Instant::now(), pin!(call), 0);
        let response = poll_fn(|context| {
            polls += 1;
            call.as_mut().poll(context)
        });
        let response = response.await.unwrap();
        let index = response.headers()["x-consul-index"].to_str().unwrap().parse().unwrap();
        Answer { index, took: start.elapsed(), wakes: polls - 1 }
    })
}

async fn add_and_remove(catalog: &Catalog, service: &str) {
    catalog.register(Service::new(service, 1)).await.unwrap();
    sleep(SECOND).await;
    catalog.deregister(service).await.unwrap();
    sleep(SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn unrelated_changes_wake_no_query() {
    let catalog = alone().await;
    let router = consul::router(catalog.clone());
    catalog.register(Service::new("web", 80)).await.unwrap();
    sleep(SECOND).await;
    for service in ["web", "missing"] {
        let first = query(&router, service, 0).await.unwrap();
        add_and_remove(&catalog, "before").await;
        let waiting = query(&router, service, first.index);
        add_and_remove(&catalog, "meanwhile").await;
        let Answer { index, took, wakes } = waiting.await.unwrap();
        assert_eq!((index, took, wakes), (first.index, 30 * SECOND, 1), "{service}");
    }
}

#[tokio::test(start_paused = true)]
async fn query_follows_service_that_comes_and_goes() {
    let catalog = alone().await;
    let router = consul::router(catalog.clone());
    // Some clients start with the index 1.
    let first = query(&router, "web", 1).await.unwrap();
    assert_eq!(first.took, Duration::ZERO);
    let mut index = first.index;
    for round in 0..4 {
        let waiting = [(); 3].map(|()| query(&router, "web", index));
        sleep(SECOND).await;
        // A client that goes away takes no other with it.
        waiting[0].abort();
        match round % 2 {
            0 => catalog.register(Service::new("web", 80)).await.unwrap(),
            _ => catalog.deregister("web").await.unwrap(),
        }
        for waiting in waiting.into_iter().skip(1) {
            let answer = waiting.await.unwrap();
            assert!(answer.index > index && answer.took < 2 * SECOND, "{answer:?}");
        }
        // This client has asked too late to wait.
        let late = query(&router, "web", index).await.unwrap();
        assert!(late.index > index && late.took.is_zero(), "{late:?}");
        index = late.index;
    }
}

async fn body(router: &Router, path: &str) -> String {
    let response = router.clone().call(Request::get(path).body(Body::empty()).unwrap()).await;
    let bytes = axum::body::to_bytes(response.unwrap().into_body(), usize::MAX).await.unwrap();
    String::from_utf8(bytes.into()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn blocking_and_plain_queries_get_equal_rows() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    let router = consul::router(catalogs[0].clone());
    let mut last = String::new();
    for step in 0..5 {
        match step {
            0 | 3 => catalogs[1].register(Service::new("web", 80 + step)).await.unwrap(),
            2 => nodes[1].update_metadata("zone", "b").await.unwrap(),
            _ => nodes[usize::from(step % 2)]
                .update_metadata("rack", step.to_string())
                .await
                .unwrap(),
        }
        sleep(SECOND).await;
        let plain = body(&router, "/v1/health/service/web").await;
        assert_ne!(plain, last, "step {step}");
        for _ in 0..2 {
            assert_eq!(body(&router, "/v1/health/service/web?index=1").await, plain, "step {step}");
        }
        last = plain;
    }
}

#[tokio::test(start_paused = true)]
async fn end_of_input_answers_a_blocking_query() {
    let (mut router, input_end) = (consul::router(alone().await), InputEnd::default());
    let index = query(&router, "web", 0).await.unwrap().index;
    let request = Request::get(format!("/v1/health/service/web?index={index}"));
    let waiting = router.call(request.extension(input_end.clone()).body(Body::empty()).unwrap());
    let start = Instant::now();
    let (response, ()) = tokio::join!(waiting, async {
        sleep(SECOND).await;
        input_end.set();
    });
    assert_eq!((response.unwrap().status().as_u16(), start.elapsed()), (200, SECOND));
}
