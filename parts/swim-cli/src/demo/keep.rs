//! `swim demo --keep`: keeps the cluster running, so that other agents can join it.

use std::net::Ipv4Addr;
use std::sync::Arc;

use swim_admin::server::{BoundSocket, Server};
use swim_admin::{Admin, EndpointSettings};
use swim_cluster::Options;
use tokio::sync::mpsc;

use crate::demo::cluster;
use crate::demo::runner::Runner;
use crate::output::failure::{Failure, cannot};

/// Prints how to use the cluster, and shows the agents until a signal arrives.
pub(crate) async fn keep_running(runner: &mut Runner) -> Result<(), Failure> {
    let Some(node) = runner.cluster.running().next().cloned() else { return Ok(()) };
    let failed = cannot("bind the HTTP API");
    let socket = BoundSocket::tcp((Ipv4Addr::LOCALHOST, 0).into()).map_err(failed)?;
    let address = socket.address.clone();
    let name = node.name().to_owned();
    let seed = node.advertise_addr();
    // Leave requests have no effect: the agents of the demo leave together, on Ctrl-C.
    let (sender, _) = mpsc::channel(1);
    let event_limit = Options::local().event_limit;
    let settings =
        EndpointSettings { addresses: vec![address.clone()], event_limit, ..Default::default() };
    let admin = Admin::new(node, settings, Some(sender), Arc::default());
    let _server = Server::start(admin, vec![socket]).map_err(failed)?;
    runner.print(&format!(
        "\nThe cluster runs until Ctrl-C. {name} answers commands and accepts new members:\n\
         \n  swim members --http-addr {address}\
         \n  swim monitor --http-addr {address}\
         \n  swim agent --name guest --cluster {cluster} --profile {profile} --bind 127.0.0.1:0 \
         --http-addr none --join {seed}\n\
         \nIts web page is at http://{address}/",
        cluster = cluster::NAME,
        profile = cluster::PROFILE,
    ))?;
    runner.wait_for_signal().await
}
