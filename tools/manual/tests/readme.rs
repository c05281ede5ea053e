//! Runs the README's program against an encrypted cluster, in a network of its own.
#![cfg(target_os = "linux")]

#[path = "../../../swim-cluster/tests/it/support/namespace.rs"]
mod namespace;
#[allow(dead_code, reason = "the library's tests use the rest")]
#[path = "../../../swim-cluster/tests/it/support/skip.rs"]
mod skip;

mod readme {
    include!(concat!(env!("OUT_DIR"), "/readme.rs"));

    pub(super) fn run() {
        main().expect("the README's program succeeds");
    }
}

use std::process::{self, Command};
use std::thread;
use std::time::Duration;

use swim_cluster::keys::{Algorithm, Key, Keyring, Mode, write_private};
use swim_cluster::{MemberState, Node};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

const NETWORK: &str = "ip link set lo up && ip address add 10.0.0.1/24 dev lo \
    && ip address add 10.0.0.4/24 dev lo";

#[tokio::test]
async fn program_joins_an_encrypted_cluster_and_leaves() {
    let folder = tempfile::tempdir().unwrap();
    if !namespace::enter("--net", folder.path(), NETWORK) {
        return;
    }
    let ring = Keyring::new(Key::generate(Algorithm::default()).unwrap());
    write_private("keyring".as_ref(), ring.to_text().as_bytes()).unwrap();
    let seed = Node::builder().name("seed").bind(([10, 0, 0, 1], 7946).into());
    let seed = seed.seal(ring, Mode::Require).spawn().await.unwrap();
    // Otherwise a Ctrl-C that comes before the program waits for it would end this process.
    let _interrupts = signal(SignalKind::interrupt()).unwrap();

    let program = thread::spawn(readme::run);
    let interrupted = async {
        while !program.is_finished() {
            let kill = format!("kill -INT {}", process::id());
            assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
            sleep(Duration::from_millis(100)).await;
        }
        program.join().unwrap();
        seed.watch().wait_for(|members| members.count(MemberState::Left) == 1).await.unwrap();
    };
    timeout(Duration::from_secs(120), interrupted).await.expect("the program has left");
}
