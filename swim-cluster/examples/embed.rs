//! Runs three nodes in one process. They find each other and divide work, one answers a query, one
//! leaves, and one crashes. The first node prints the events.
//!
//! ```sh
//! cargo run -p swim-cluster --example embed
//! ```

use std::error::Error;
use std::time::Duration;

use swim_cluster::{
    EventItem, EventKind, EventStream, MemberEvent, Node, NodeBuilder, Options, Query,
};

/// Number of members of the complete cluster.
const EXPECTED: usize = 3;
/// Time for which a member must be live before it leads. A service would use ten seconds or more.
const STABLE_FOR: Duration = Duration::from_millis(200);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    run().await
}

/// Runs the example. Separate from `main`, so that a test can call it.
pub(crate) async fn run() -> Result<(), Box<dyn Error>> {
    // The first node has no seeds, so it starts a new cluster. Port 0 picks a free port.
    let first = node("first").spawn().await?;
    let mut events = first.events();
    println!("first is {} of cluster {}", first.advertise_addr(), first.cluster());

    // The others join through the first node and learn about each other from it.
    let seed = first.advertise_addr().to_string();
    let second = node("second").join([&seed]).metadata([("role", "db")]).spawn().await?;
    second.joined().await?;
    let third = node("third").join([&seed]).spawn().await?;
    third.joined().await?;

    // A snapshot never changes, and holding it blocks no node.
    for member in third.members().live() {
        println!("{} at {}: {:?}", member.name, member.address, member.metadata);
    }

    // Each node computes for itself which keys it owns, and whether it leads.
    tokio::time::sleep(STABLE_FOR).await;
    for node in [&first, &second, &third] {
        divide_work(node);
    }

    // Members answer queries by name.
    second.handle_queries("load", async |_query| Ok("0.7".into()));
    let mut answers = third.query(Query::new("load").with_metadata([("role", "db")])).await?;
    while let Some((member, load)) = answers.next_answer().await {
        println!("{member} has a load of {}", String::from_utf8_lossy(&load));
    }

    // Changes of metadata are gossiped to all members.
    second.update_metadata("role", "cache").await?;
    print_event(&seen(&mut events, EventKind::Updated, "second").await?);

    // A leave message shows the others that the node did not crash.
    second.leave().await?;
    print_event(&seen(&mut events, EventKind::Left, "second").await?);

    // A crashed node does not answer probes. It is suspected, does not refute, and is marked dead.
    third.abort().await;
    print_event(&seen(&mut events, EventKind::Died, "third").await?);

    let info = first.info().await?;
    println!("first sent {} datagrams", info.counters.datagrams_sent);
    first.leave().await?;
    Ok(())
}

/// Prints which work a node would do. Other nodes can disagree for seconds, so this suits work that
/// may be done twice.
fn divide_work(node: &Node) {
    let members = node.members();
    let ring = members.ring();
    let keys = ["apple", "banana", "cherry", "date"];
    let own: Vec<_> = keys.into_iter().filter(|key| ring.owner(key) == Some(node.name())).collect();
    println!("{} owns {own:?}", node.name());
    if members.is_leader(STABLE_FOR, EXPECTED) {
        println!("{} leads", node.name());
    }
    if !members.has_quorum(EXPECTED) {
        println!("{} is cut off, and accepts no writes", node.name());
    }
}

fn node(name: &str) -> NodeBuilder {
    // Timeouts for nodes on one machine. `Options::default()` suits a data centre.
    let options = Options::local()
        .with_probe_interval(Duration::from_millis(200))
        .with_probe_timeout(Duration::from_millis(100));
    Node::builder().name(name).bind(([127, 0, 0, 1], 0).into()).cluster("example").options(options)
}

/// Prints events until a member has one of this kind.
async fn seen(
    events: &mut EventStream,
    kind: EventKind,
    name: &str,
) -> Result<MemberEvent, Box<dyn Error>> {
    loop {
        match events.next().await.ok_or("the node has stopped")? {
            EventItem::Event(event) if event.kind == kind && event.name == name => {
                return Ok(event);
            }
            EventItem::Event(event) => print_event(&event),
            EventItem::User(event) => println!("{} sent the event {}", event.origin, event.name),
            EventItem::Query(event) => println!("{} sent the query {}", event.origin, event.name),
            EventItem::Missed(count) => println!("too slow, missed {count} events"),
            _ => {}
        }
    }
}

fn print_event(event: &MemberEvent) {
    let by = event.by.as_deref().unwrap_or("nobody known");
    println!("{} {} ({}, by {by})", event.name, event.kind, event.reason);
}
