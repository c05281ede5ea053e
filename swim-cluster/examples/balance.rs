//! A tower client that balances its calls among the servers of a cluster. Each server publishes its
//! endpoint as a key, and the client follows one stream of the members and their keys.
//!
//! ```sh
//! cargo run -p swim-cluster --features kv --example balance
//! ```
//!
//! With tonic, send the same changes to the sender of `Channel::balance_channel`.

use std::convert::Infallible;
use std::net::SocketAddr;

use futures_util::{Stream, StreamExt as _};
use swim_cluster::Node;
use swim_cluster::kv::{MemberChange, MemberChangeKind};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tower::balance::p2c::Balance;
use tower::discover::Change;
use tower::load::{CompleteOnResponse, PendingRequestsDiscover};
use tower::util::BoxService;
use tower::{BoxError, ServiceExt as _};

const ENDPOINT: &str = "greeter/endpoint";

/// A client whose calls return the name of the server.
type Greeter = BoxService<(), String, BoxError>;

fn connect(endpoint: SocketAddr) -> Greeter {
    BoxService::new(tower::service_fn(move |()| async move {
        let mut name = String::new();
        TcpStream::connect(endpoint).await?.read_to_string(&mut name).await?;
        Ok(name)
    }))
}

/// Returns the endpoint of a member that serves. A member in standby is starting or draining.
fn endpoint(change: &MemberChange) -> Option<SocketAddr> {
    if change.kind == MemberChangeKind::Departed || change.member.is_standby {
        return None;
    }
    str::from_utf8(change.keys.get(ENDPOINT)?).ok()?.parse().ok()
}

/// Returns the servers as tower discovers them. An insert replaces the former client of a member.
fn servers(node: &Node) -> impl Stream<Item = Result<Change<String, Greeter>, Infallible>> + use<> {
    node.kv().watch_members(ENDPOINT).map(|change| match endpoint(&change) {
        Some(endpoint) => Ok(Change::Insert(change.member.name, connect(endpoint))),
        None => Ok(Change::Remove(change.member.name)),
    })
}

async fn start_server(name: &'static str, seed: SocketAddr) -> Result<Node, BoxError> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let node = Node::builder().name(name).bind("127.0.0.1:0".parse()?).join([seed.to_string()]);
    let node = node.initial_keys([(ENDPOINT, listener.local_addr()?.to_string())]).spawn().await?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            // An error means that the caller is gone.
            let _ = stream.write_all(name.as_bytes()).await;
        }
    });
    Ok(node)
}

/// Replaces the server twice while the client calls. Returns those that answered, in order.
pub(crate) async fn run() -> Result<Vec<String>, BoxError> {
    let node = Node::builder().name("client").bind("127.0.0.1:0".parse()?).spawn().await?;
    let servers = PendingRequestsDiscover::new(servers(&node), CompleteOnResponse::default());
    let mut client = Balance::new(servers);

    let a = start_server("a", node.advertise_addr()).await?;
    // A call waits until the balancer has a server.
    let mut answers = vec![(&mut client).oneshot(()).await?];
    // This server drains: it stays a member and keeps its port open, but gets no more calls.
    a.set_standby(true).await?;
    node.watch().wait_for(|members| members.get("a").is_some_and(|it| it.is_standby)).await?;

    for name in ["b", "c"] {
        let server = start_server(name, node.advertise_addr()).await?;
        answers.push((&mut client).oneshot(()).await?);
        server.leave().await?;
        node.watch().wait_for(|members| members.live().all(|it| it.name != name)).await?;
    }
    a.leave().await?;
    node.leave().await?;
    Ok(answers)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    println!("the calls went to {}", run().await?.join(", then to "));
    Ok(())
}
