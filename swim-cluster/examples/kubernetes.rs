//! A member for the pods of a Kubernetes Deployment. It joins through a headless Service, serves
//! `/readyz` and `/metrics` on port 8080, and leaves at SIGTERM.
//!
//! ```sh
//! cargo build -p swim-cluster --features seal --example kubernetes
//! ```
//!
//! `deploy/examples/embedded.yaml` has the Deployment, which sets the variables and mounts the
//! keyring.

use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use std::{env, io};

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use swim_cluster::Node;
use swim_cluster::keys::{Keys, Mode};
use tokio::net::TcpListener;

/// A pod of a Deployment never returns under its name. By default it would be listed as dead for a
/// day. Kubernetes replaces the pods of a lost node after about this time. The pod needs no data
/// directory either.
const FAILED_RETENTION: Duration = Duration::from_secs(5 * 60);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let terminated = termination()?;
    let ip: IpAddr = variable("POD_IP")?.parse()?;
    let service = variable("SEED_SERVICE")?;

    // The node has no data directory, so it reports no replaced pod as missing after a restart.
    let node = Node::builder()
        .name(variable("POD_NAME")?)
        // A pod of another namespace can get the address of a seed that DNS still caches.
        .cluster(format!("{service}.{}", variable("POD_NAMESPACE")?))
        .bind(SocketAddr::new(ip, 7946))
        .join([format!("{service}:7946")])
        .seal(Keys::read("/etc/swim/keyring")?, Mode::Require)
        .failed_retention(FAILED_RETENTION)
        .spawn()
        .await?;

    let routes = Router::new().route("/readyz", get(readiness)).route("/metrics", get(metrics));
    let server = axum::serve(TcpListener::bind((ip, 8080)).await?, routes.with_state(node.clone()));
    tokio::select! {
        result = server.into_future() => result?,
        () = node.stopped() => return Err("the node has stopped".into()),
        () = terminated => {}
    }
    // A service would finish its open requests after this, when members no longer choose it.
    node.leave().await?;
    Ok(())
}

/// Fails while all other seeds are silent too, so that a rollout stops if its pods reach nobody.
async fn readiness(State(node): State<Node>) -> StatusCode {
    match node.info().await {
        Ok(info) if info.ready && info.silent_seeds.is_none() => StatusCode::OK,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

async fn metrics(State(node): State<Node>) -> Result<String, StatusCode> {
    let info = node.info().await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(info.metrics().map(|metric| metric.to_string() + "\n").collect())
}

fn variable(name: &str) -> Result<String, String> {
    env::var(name).map_err(|error| format!("{name}: {error}"))
}

/// Installs the handler at once, because process 1 of a container ignores a signal without one.
#[cfg(unix)]
fn termination() -> io::Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut signals = signal(SignalKind::terminate())?;
    Ok(async move { signals.recv().await.unwrap_or(()) })
}

#[cfg(windows)]
fn termination() -> io::Result<impl Future<Output = ()>> {
    let mut signals = tokio::signal::windows::ctrl_shutdown()?;
    Ok(async move { signals.recv().await.unwrap_or(()) })
}
