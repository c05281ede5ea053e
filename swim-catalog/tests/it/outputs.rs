//! The parts of a check's output that other members and clients with fewer rights get.

use swim_catalog::{Catalog, Check, Service, Status};
use swim_cluster::internal::Right;
use swim_cluster::swim_transport::Network;

use crate::checks::{head, scripted};
use crate::support::{SECOND, alone, node, until};

async fn configure(catalog: &Catalog, check: Check) {
    let mut service = Service::new("web", 80);
    service.checks.push(check);
    catalog.configure(vec![service]).await.unwrap();
}

/// Waits for a status. Returns the published reason, and the outputs for readers and for operators.
async fn outputs(catalog: &Catalog, status: Status) -> [String; 3] {
    until(|| catalog.infos(None).first().is_some_and(|it| it.status == status)).await;
    let output = |right| catalog.own_services_for(None, right)[0].checks[0].output.clone();
    let reason = catalog.infos(None).remove(0).reason.unwrap_or_default();
    [reason, output(Right::Services), output(Right::Full)]
}

#[tokio::test]
async fn response_to_a_possible_secret_stays_local() {
    let (url, _) = scripted(|_| vec![head(410, 4) + "echo"]).await;
    let [plain, mut header, mut body] = [(); 3].map(|()| Check::http(&url));
    header.headers.insert("X-Key".to_owned(), "1".to_owned());
    body.body = Some("1".to_owned());
    let expected = ["http: HTTP 410 Gone", "HTTP 410 Gone", "HTTP 410 Gone: echo"];
    for check in [header, body, Check::http(format!("{url}/?key=1"))] {
        let catalog = alone().await;
        configure(&catalog, check).await;
        assert_eq!(outputs(&catalog, Status::Critical).await, expected);
    }
    let catalog = alone().await;
    configure(&catalog, plain).await;
    assert_eq!(outputs(&catalog, Status::Critical).await[0], "http: HTTP 410 Gone: echo");
}

#[tokio::test]
async fn edit_does_not_publish_an_earlier_response() {
    let respond =
        |request: &str| Vec::from_iter(request.contains("X-Key").then(|| head(410, 4) + "echo"));
    let ((url, _), catalog) = (scripted(respond).await, alone().await);
    let mut check = Check::http(&url);
    check.headers.insert("X-Key".to_owned(), "1".to_owned());
    configure(&catalog, check).await;
    assert!(outputs(&catalog, Status::Critical).await[2].contains("echo"));
    configure(&catalog, Check::http(&url)).await;
    assert!(!outputs(&catalog, Status::Critical).await.concat().contains("echo"));
}

#[tokio::test(start_paused = true)]
async fn all_output_can_stay_local() {
    let catalog =
        Catalog::start_with_local_output(&node(&Network::new(), 1, "n1").await, None, &[]).await;
    configure(&catalog, Check::ttl(60 * SECOND)).await;
    catalog.report("web", Err("secret".to_owned())).unwrap();
    assert_eq!(outputs(&catalog, Status::Critical).await, ["ttl: critical", "", "secret"]);
}

#[tokio::test]
async fn listed_exit_code_is_a_warning() {
    for (code, status) in [(0, Status::Passing), (1, Status::Warning), (2, Status::Critical)] {
        let (catalog, mut check) = (alone().await, Check::default());
        check.command = Some(format!("echo disk&& exit {code}"));
        check.warning_exit_codes = vec![1];
        configure(&catalog, check).await;
        let has_text = outputs(&catalog, status).await.map(|it| it.ends_with("disk"));
        assert_eq!(has_text, [code > 0, code > 0, true]);
    }
}
