//! Lookups, counts and watches among many instances that change. Virtual time.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;
use swim_catalog::{Catalog, KEY_PREFIX, Status};
use swim_cluster::swim_transport::Network;
use tokio::time::{sleep, timeout};

use crate::support::{SECOND, node};

#[tokio::test(start_paused = true)]
async fn lookups_and_watches_follow_random_changes() {
    let network = Network::new();
    let nodes = [node(&network, 1, "n1").await, node(&network, 2, "n2").await];
    let catalog = Catalog::start(&nodes[0], None).await;
    let (mut watch, mut watched) = (catalog.watch(), BTreeMap::new());
    let (mut random, mut expected) = (Pcg64::seed_from_u64(1), BTreeMap::new());
    for round in 0..12 {
        let (node, kv) = (&nodes[round % 2], nodes[round % 2].kv());
        let written = kv.update(|batch| {
            for _ in 0..150 {
                let id = random.random_range(0..200).to_string();
                let (key, place) = (format!("{KEY_PREFIX}{id}"), (node.name().to_owned(), id));
                let name = format!("s{}", random.random_range(0..200) / (1 + round * round));
                let status = [Status::Passing, Status::Critical][random.random_range(0..2)];
                expected.remove(&place);
                match random.random_range(0..5) {
                    0 => batch.remove(key),
                    1 => batch.set(key, "{"),
                    _ => {
                        let fields = format!(r#""name":"{name}","status":"{status}""#);
                        batch.set(key, format!(r#"{{{fields},"port":1,"weight":1}}"#));
                        expected.insert(place, (name, status));
                    }
                }
            }
        });
        written.await.unwrap();
        sleep(3 * SECOND).await;

        let names: BTreeSet<_> = expected.values().map(|(name, _)| name).collect();
        let by_name: Vec<_> = names.iter().flat_map(|name| catalog.instances(name)).collect();
        assert_eq!(catalog.all(), by_name);
        assert!(by_name.is_sorted_by_key(|it| (&it.service, &it.member, &it.id)));
        let failing = expected.values().filter(|(_, status)| *status == Status::Critical).count();
        let summary = catalog.summary();
        assert_eq!(
            (summary.services, summary.instances, by_name.len(), summary.failing),
            (names.len(), expected.len(), expected.len(), failing)
        );
        let is_down = |name: &str| !catalog.instances(name).iter().any(|it| it.is_healthy());
        let down =
            catalog.metrics().into_iter().find(|it| it.name.ends_with("services_down")).unwrap();
        assert_eq!(down.value, names.iter().filter(|name| is_down(name)).count() as f64);

        // The watch skips some versions.
        if round % 3 == 1 {
            continue;
        }
        while let Ok(Some(change)) = timeout(SECOND, watch.next()).await {
            let it = change.instance;
            let (place, state) =
                ((it.member.clone(), it.id.clone()), (it.service.clone(), it.status));
            match change.is_gone {
                true => assert_eq!(watched.remove(&place), Some(state)),
                false => assert_ne!(watched.insert(place, state.clone()), Some(state)),
            }
        }
        assert_eq!(watched, expected);
    }
}
