//! Registrations in the data directory.

use std::fs;
use std::path::{Path, PathBuf};

use swim_catalog::{Catalog, CatalogError, Check, Service};
use swim_cluster::swim_transport::Network;

use crate::support::{node, until};

fn directory(name: &str) -> PathBuf {
    let path =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}", std::process::id()));
    let _ = fs::remove_dir_all(&path);
    fs::create_dir_all(&path).unwrap();
    path
}

async fn start(directory: &Path) -> Catalog {
    Catalog::start(&node(&Network::new(), 1, "n1").await, Some(directory)).await
}

fn shown(catalog: &Catalog) -> Vec<String> {
    catalog.all().iter().map(|it| format!("{} {}", it.id, it.status)).collect()
}

#[tokio::test]
async fn registrations_and_maintenance_survive_a_restart() {
    let directory = directory("restart");
    let first = start(&directory).await;
    first.configure(vec![Service::new("file", 1)]).await.unwrap();
    for name in ["kept", "removed"] {
        first.register(Service::new(name, 1)).await.unwrap();
    }
    first.deregister("removed").await.unwrap();
    first.set_maintenance("file", true).await.unwrap();
    assert_eq!(first.deregister("file").await, Err(CatalogError::Configured("file".to_owned())));
    let second = start(&directory).await;
    until(|| shown(&second) == ["kept passing"]).await;
    second.configure(vec![Service::new("file", 1)]).await.unwrap();
    until(|| shown(&second) == ["file maintenance", "kept passing"]).await;
}

#[tokio::test]
async fn refused_registration_changes_nothing() {
    let directory = directory("refused");
    fs::write(directory.join("services.json"), "{").unwrap();
    let catalog = start(&directory).await;
    assert_eq!(fs::read(directory.join("services.damaged")).unwrap(), b"{");
    catalog.register(Service::new("web", 1)).await.unwrap();
    let (mut with_command, mut check) = (Service::new("web", 2), Check::default());
    check.command = Some("true".to_owned());
    with_command.checks.push(check);
    for invalid in [with_command, Service::new("no_label", 1), Service::new("web", 0)] {
        assert!(matches!(catalog.register(invalid).await, Err(CatalogError::Invalid(_))));
    }
    fs::remove_dir_all(&directory).unwrap();
    let refused = catalog.register(Service::new("other", 1)).await;
    assert!(matches!(refused, Err(CatalogError::Storage(_))), "{refused:?}");
    until(|| shown(&catalog) == ["web passing"]).await;
    assert_eq!(catalog.all()[0].address.port(), 1);
}
