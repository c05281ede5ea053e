//! A catalog on virtual time that contacts no host, whatever address the input names.

use std::path::Path;
use std::time::Duration;

use swim_catalog::Catalog;
use swim_cluster::Node;
use swim_transport::Network;

/// Runs a future on a runtime of its own. All of its tasks end with it.
pub(crate) fn block_on<R>(work: impl Future<Output = R>) -> R {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().expect("a runtime").block_on(work)
}

/// Starts the only member of a cluster, with the name `a`.
pub(crate) async fn start(data_dir: Option<&Path>) -> (Node, Catalog) {
    let transport = Network::new().bind(([10, 0, 0, 1], 7946).into()).expect("a free address");
    let node = Node::builder().name("a").transport(transport).spawn().await.expect("a node");
    let catalog = Catalog::start_offline(&node, data_dir).await;
    (node, catalog)
}

/// Waits until all tasks are idle.
pub(crate) async fn settle() {
    tokio::time::sleep(Duration::from_millis(1)).await;
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use swim_catalog::{Check, Service, Status};

    use super::*;

    #[test]
    fn checks_open_no_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let (address, mut web) = (listener.local_addr().unwrap(), Service::new("web", 80));
        web.checks =
            vec![Check::tcp(address.to_string()), Check::http(format!("http://{address}"))];
        block_on(async {
            let (_node, catalog) = start(None).await;
            catalog.register(web).await.unwrap();
            tokio::time::sleep(Duration::from_secs(60)).await;
            assert!(catalog.checks("web").iter().all(|check| check.status == Status::Starting));
        });
        assert!(listener.accept().is_err());
    }
}
