//! Tests of an invited host whose seeds lead to itself. Virtual time.
#![cfg(feature = "seal")]

use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::keys::{Keyring, Keys, Mode, write_private};
use swim_transport::Network;
use tempfile::TempDir;

use crate::support::encryption::{changeable, new_key};
use crate::support::{SEED, alive, builder};

const MINUTE: Duration = Duration::from_secs(60);

/// Starts the node 1 as an invited host. It is the [`SEED`].
async fn invited(network: &Network, folder: &TempDir, ring: &Keyring, seeds: &[&str]) -> Node {
    let keyring = folder.path().join("keyring");
    write_private(&keyring, ring.to_text().as_bytes()).unwrap();
    write_private(&folder.path().join("keyring.invited"), b"").unwrap();
    let builder = builder(network, 1).join(seeds.iter().copied());
    let builder = builder.data_dir(folder.path().join("data"));
    builder.seal(Keys::read(keyring).unwrap(), Mode::Require).spawn().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn invited_host_waits_for_its_first_member() {
    let (network, folder) = (Network::new(), tempfile::tempdir().unwrap());
    let ring = Keyring::new(new_key());
    let host = invited(&network, &folder, &ring, &[SEED]).await;
    let error = host.joined_within(10 * MINUTE).await.unwrap_err().to_string();
    assert!(error.contains("was invited") && error.contains("keyring.invited"), "{error}");

    let other = builder(&network, 2).seal(changeable(&ring), Mode::Require).spawn().await.unwrap();
    host.joined_within(MINUTE).await.unwrap();
    alive(&host, 2).await;

    // The last survivor starts, even with a mark that could not be removed.
    other.abort().await;
    host.stop_for_restart().await.unwrap();
    invited(&network, &folder, &ring, &[SEED]).await.joined_within(MINUTE).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn invited_host_starts_beside_an_absent_seed() {
    let (network, folder) = (Network::new(), tempfile::tempdir().unwrap());
    let host = invited(&network, &folder, &Keyring::new(new_key()), &[SEED, "10.0.0.2:7946"]).await;
    host.joined_within(MINUTE).await.unwrap();
}
