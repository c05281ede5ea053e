//! Measures the time of a DNS lookup in a small and a large catalog, and how long a failed check
//! takes to reach all members on virtual time. The argument is their number; the default is 1,000.

use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use swim_catalog::dns::{Carrier, Domain, Responder};
use swim_catalog::{Catalog, Check, Service};
use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use tokio::time::{Instant, sleep};

/// A DNS message that asks for the SRV records of `web.service.swim`.
const QUESTION: &[u8] = b"\0\0\0\0\0\x01\0\0\0\0\0\0\x03web\x07service\x04swim\0\0\x21\0\x01";
const LOOKUPS: u32 = 100_000;

async fn start(network: &Network, count: u32) -> Result<Vec<Catalog>, Box<dyn Error>> {
    let address = |number| SocketAddr::from((Ipv4Addr::from_bits(0x0a00_0001 + number), 7946));
    let mut catalogs = Vec::new();
    for number in 0..count {
        let builder = Node::builder().name(format!("n{number}")).join([address(0).to_string()]);
        let node = builder.transport(network.bind(address(number))?).spawn().await?;
        node.joined().await?;
        catalogs.push(Catalog::start(&node, None).await);
    }
    Ok(catalogs)
}

async fn until(holds: impl Fn() -> bool) -> Duration {
    let start = Instant::now();
    while !holds() {
        sleep(Duration::from_millis(5)).await;
    }
    start.elapsed()
}

async fn lookups() -> Result<(), Box<dyn Error>> {
    let catalogs = start(&Network::new(), 5).await?;
    for each in [2, 2_000] {
        for catalog in &catalogs {
            let others = (1..each).map(|number| Service::new(format!("other-{number}"), 80));
            catalog.configure(others.chain([Service::new("web", 80)]).collect()).await?;
        }
        until(|| catalogs[0].summary().instances == 5 * each).await;
        let mut responder = Responder::new(catalogs[0].clone(), Domain::default());
        let start = std::time::Instant::now();
        for _ in 0..LOOKUPS {
            std::hint::black_box(responder.answer(QUESTION, Carrier::Datagram));
        }
        println!("five SRV records among {} instances: {:?}", 5 * each, start.elapsed() / LOOKUPS);
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> Result<(), Box<dyn Error>> {
    lookups().await?;
    let count = std::env::args().nth(1).map_or(Ok(1_000), |text| text.parse())?;
    let catalogs = start(&Network::new(), count).await?;
    sleep(Duration::from_secs(10)).await;
    let (owner, mut web) = (&catalogs[0], Service::new("web", 80));
    web.checks.push(Check::ttl(Duration::from_secs(3_600)));
    owner.register(web).await?;
    for (outcome, status) in [(Ok(String::new()), "passing"), (Err(String::new()), "critical")] {
        owner.report("web", outcome)?;
        let knows = |it: &Catalog| it.all().iter().any(|it| it.status.as_str() == status);
        let took = until(|| catalogs.iter().all(knows)).await;
        println!("{status} on all {count} members: {took:?}");
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}
