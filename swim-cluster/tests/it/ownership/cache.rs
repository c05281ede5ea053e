//! The example `cache` keeps each confirmed write.

use std::cell::Cell;
use std::collections::BTreeMap;

use swim_cluster::Group;
use tokio::time::sleep;

use super::world::{SECOND, World};
use crate::embedding::examples::cache::Cache;
use crate::support::sweep;

const KEYS: usize = 100;

type Caches = BTreeMap<u8, Cache>;

async fn start(world: &mut World, number: u8) -> Cache {
    Cache::start(world.builder(number), 5).await.unwrap()
}

/// Writes through one of five members during a change, and then reads all keys.
async fn write_during(change: impl AsyncFn(&mut World, &mut Caches)) {
    for seed in sweep(1..=5) {
        let (mut world, mut caches) = (World::empty(Group::of(5), seed), Caches::new());
        for number in 1..=5 {
            caches.insert(number, start(&mut world, number).await);
        }
        let (user, is_done, mut values) = (caches[&3].clone(), Cell::new(false), [0; KEYS]);
        for key in 0..KEYS {
            user.put(&key.to_string(), "0").await.unwrap();
        }
        let changes = async {
            change(&mut world, &mut caches).await;
            sleep(3 * SECOND).await;
            is_done.set(true);
        };
        let writes = async {
            // The other half is never written again, so only a handover can keep it.
            for key in (0..KEYS / 2).cycle().take_while(|_| !is_done.get()) {
                values[key] += 1;
                while user.put(&key.to_string(), &values[key].to_string()).await.is_err() {}
                sleep(SECOND / 20).await;
            }
        };
        tokio::join!(biased; changes, writes);
        for (key, value) in values.iter().enumerate() {
            let stored = user.get(&key.to_string()).await.unwrap();
            assert_eq!(stored, Some(value.to_string()), "seed {seed}, key {key}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn joins_lose_no_write() {
    write_during(async |world, caches| {
        for number in 6..=8 {
            caches.insert(number, start(world, number).await);
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn rolling_restart_loses_no_write() {
    write_during(async |world, caches| {
        for number in [1, 2, 4, 5] {
            caches.remove(&number).unwrap().drain().await.unwrap();
            caches.insert(number, start(world, number).await);
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn minority_keeps_its_data() {
    write_during(async |world, _| {
        world.split(2);
        sleep(12 * SECOND).await;
        world.network.heal_all();
        sleep(20 * SECOND).await;
    })
    .await;
}
