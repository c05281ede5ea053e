//! Services that are removed after they were critical for a while. Virtual time.

use swim_catalog::{Catalog, Check, Service, Status};
use tokio::time::sleep;

use crate::support::{SECOND, alone};

fn web() -> Service {
    let (mut web, mut check) = (Service::new("web", 80), Check::ttl(10 * SECOND));
    check.remove_after = Some(60 * SECOND);
    web.checks.push(check);
    web
}

async fn exists_after(catalog: &Catalog, seconds: u32) -> bool {
    sleep(seconds * SECOND).await;
    !catalog.instances("web").is_empty()
}

#[tokio::test(start_paused = true)]
async fn time_counts_from_the_first_failure() {
    let catalog = alone().await;
    catalog.register(web()).await.unwrap();
    assert!(exists_after(&catalog, 69).await);
    assert!(!exists_after(&catalog, 2).await);
    assert!(catalog.deregister("web").await.is_err());
}

#[tokio::test(start_paused = true)]
async fn recovery_or_registration_restarts_the_time() {
    let catalog = alone().await;
    catalog.register(web()).await.unwrap();
    assert!(exists_after(&catalog, 65).await);
    catalog.report_status("web", Status::Warning, "").unwrap();
    assert!(exists_after(&catalog, 65).await);
    catalog.register(web()).await.unwrap();
    assert!(exists_after(&catalog, 59).await);
    assert!(!exists_after(&catalog, 2).await);
}

#[tokio::test(start_paused = true)]
async fn configured_service_returns_with_a_reload() {
    let catalog = alone().await;
    catalog.configure(vec![web()]).await.unwrap();
    assert!(!exists_after(&catalog, 71).await);
    catalog.configure(vec![web()]).await.unwrap();
    assert!(exists_after(&catalog, 1).await);
}

#[tokio::test(start_paused = true)]
async fn recovering_service_is_not_removed() {
    let (catalog, mut web) = (alone().await, web());
    web.checks[0].successes = Some(5);
    catalog.register(web).await.unwrap();
    assert!(exists_after(&catalog, 65).await);
    catalog.report("web", Ok(String::new())).unwrap();
    assert!(exists_after(&catalog, 69).await);
    assert!(!exists_after(&catalog, 2).await);
}

#[tokio::test(start_paused = true)]
async fn maintenance_suspends_the_removal() {
    for is_of_host in [false, true] {
        let catalog = alone().await;
        catalog.register(web()).await.unwrap();
        for (is_on, seconds) in [(true, 200), (false, 59)] {
            match is_of_host {
                true => catalog.set_host_maintenance(is_on.then_some("")).await.unwrap(),
                false => catalog.set_maintenance("web", is_on).await.unwrap(),
            }
            assert!(exists_after(&catalog, seconds).await);
        }
        assert!(!exists_after(&catalog, 2).await);
    }
}

#[tokio::test(start_paused = true)]
async fn same_settings_do_not_delay_the_removal() {
    let catalog = alone().await;
    catalog.configure(vec![web()]).await.unwrap();
    assert!(exists_after(&catalog, 65).await);
    catalog.configure(vec![web()]).await.unwrap();
    catalog.set_maintenance("web", false).await.unwrap();
    catalog.set_host_maintenance(None).await.unwrap();
    assert!(!exists_after(&catalog, 6).await);
}
