//! The last step of the demo: an instance of a service fails, and leaves the answers of DNS.

use std::cell::RefCell;
use std::net::{Ipv4Addr, TcpListener};
use std::time::{Duration, Instant};

use swim_catalog::dns::{Carrier, Domain, Responder};
use swim_catalog::{Catalog, Check, Service};

use crate::demo::runner::Runner;
use crate::demo::steps::StepResult;
use crate::output::failure::Failure;

/// A DNS message that asks for the SRV records of `web.service.swim`.
const QUESTION: &[u8] = b"\0\0\0\0\0\x01\0\0\0\0\0\0\x03web\x07service\x04swim\0\0\x21\0\x01";
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Registers an instance on each of two agents, and closes the port of the second.
pub(crate) async fn fail(runner: &mut Runner) -> Result<StepResult, Failure> {
    runner.pause().await?;
    let nodes: Vec<_> = runner.cluster.running().take(2).cloned().collect();
    let (asked, failing) = (nodes[0].name(), nodes[1].name());
    let title = format!("web runs on {asked} and {failing}, and fails on {failing}");
    runner.print_title(6, "service", &title)?;
    let (mut catalogs, mut ports) = (Vec::new(), Vec::new());
    for node in &nodes {
        let catalog = Catalog::start(node, None).await;
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = port.local_addr()?;
        let mut service = Service::new("web", address.port());
        let mut check = Check::tcp(address.to_string());
        check.interval = Some(CHECK_INTERVAL);
        service.checks.push(check);
        catalog.register(service).await.map_err(|error| Failure::Failed(error.to_string()))?;
        catalogs.push(catalog);
        ports.push(port);
    }
    let dns = RefCell::new(Responder::new(catalogs[0].clone(), Domain::default()));
    let mut duration = Duration::ZERO;
    for (expected, text) in [(2, "both instances"), (1, "only the healthy one")] {
        ports.truncate(expected);
        let find_problem = |_: &_| {
            let answer = dns.borrow_mut().answer(QUESTION, Carrier::Datagram).unwrap_or_default();
            // The low byte of the number of answers.
            let count = answer.get(7).map_or(0, |count| usize::from(*count));
            (count != expected).then(|| format!("the DNS of {asked} has {count} instances"))
        };
        duration = runner.wait_until_solved(Instant::now(), find_problem).await?;
        if expected > 1 {
            runner.print(&format!("     web.service.swim on {asked} has {text}"))?;
        } else {
            runner.print_result(duration, &format!("web.service.swim on {asked} has {text}"))?;
        }
    }
    let details = format!("checked every {CHECK_INTERVAL:?}");
    Ok(StepResult { effect: "a failing instance leaves DNS", duration, details })
}
