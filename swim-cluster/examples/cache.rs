//! A sharded cache that needs no socket of its own. Keys move when members join, drain or
//! restart.
//!
//! ```sh
//! cargo run -p swim-cluster --example cache
//! ```
//!
//! Each key has one copy, so a crash loses the keys of that member. Of two writes to a key, the one
//! with the later system time wins. A member without a quorum keeps its keys, and takes no writes.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use swim_cluster::{Decline, Group, HandlerError, Node, NodeBuilder, Owner, RequestError};
use swim_cluster::{Shards, Transport};
use tokio::time::{sleep, timeout};

type Result<T> = std::result::Result<T, HandlerError>;
/// The time of a write in microseconds, and its value.
type Entry = (u64, String);

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(crate) struct Cache {
    node: Node,
    shards: Shards,
    entries: Arc<Mutex<HashMap<String, Entry>>>,
}

impl Cache {
    /// Starts a member of a cluster that has `size` members.
    pub(crate) async fn start(builder: NodeBuilder<impl Transport>, size: usize) -> Result<Self> {
        // In standby, the member gets no shards before it has its handlers.
        let node = builder.standby(true).spawn().await?;
        let shards = node.shards(64, Group::of(size).named("cache"));
        let cache = Self { node: node.clone(), shards, entries: Arc::default() };
        let (reader, writer) = (cache.clone(), cache.clone());
        node.handle_requests("get", async move |request| {
            let key = str::from_utf8(request.payload())?;
            Ok(serde_json::to_vec(&reader.entries.lock().unwrap().get(key))?)
        });
        node.handle_requests("put", async move |request| writer.store(request.payload()));
        tokio::spawn(cache.clone().hold_shards());
        node.joined_within(TIMEOUT).await?;
        node.set_standby(false).await?;
        Ok(cache)
    }

    fn store(&self, write: &[u8]) -> Result<Vec<u8>> {
        let (key, entry): (String, Entry) = serde_json::from_slice(write)?;
        // The lock comes first, so that a handover sees each write that has passed the check.
        let mut entries = self.entries.lock().unwrap();
        if !self.shards.holds(self.shards.of(&key)) {
            return Err(Decline::Busy.into());
        }
        let stored = entries.entry(key).or_default();
        *stored = entry.max(std::mem::take(stored));
        Ok(Vec::new())
    }

    async fn hold_shards(self) {
        while let Ok(shard) = self.shards.gained().await {
            let (cache, id) = (self.clone(), shard.id());
            tokio::spawn(async move { shard.hand_over(|to| cache.send_shard(id, to)).await });
        }
    }

    /// Sends each key of a lost shard to its owner, and deletes it once that member has it.
    async fn send_shard(&self, id: u32, to: Owner) -> Result<()> {
        let mut writes = Vec::new();
        for (key, entry) in self.entries.lock().unwrap().iter() {
            if self.shards.of(key) == id {
                writes.push((key.clone(), entry.clone()));
            }
        }
        for write in writes {
            self.node.request(to.name(), "put", serde_json::to_vec(&write)?).await?;
            self.entries.lock().unwrap().remove(&write.0);
        }
        Ok(())
    }

    pub(crate) async fn put(&self, key: &str, value: &str) -> Result<()> {
        let entry: Entry = (UNIX_EPOCH.elapsed()?.as_micros().try_into()?, value.to_owned());
        let write = serde_json::to_vec(&(key, entry))?;
        for _ in 0..300 {
            if let Some(owner) = self.shards.owner(self.shards.of(key)) {
                match self.node.request(owner.name(), "put", &*write).await {
                    // The shard is moving, and this node's view follows soon.
                    Err(RequestError::Overloaded | RequestError::Gone(_)) => {}
                    answer => return Ok(answer.map(drop)?),
                }
            }
            sleep(Duration::from_millis(100)).await;
        }
        Err("no member takes the key".into())
    }

    /// Asks the owner. If the key is not there, it may be on its way: the other members are asked,
    /// and then all again, because it may have passed the search.
    pub(crate) async fn get(&self, key: &str) -> Result<Option<String>> {
        let owner = self.shards.owner(self.shards.of(key)).ok_or("the key has no owner")?;
        let members = self.node.members();
        let all = Vec::from_iter(members.live().map(|member| member.name.as_str()));
        for member in [&[owner.name()][..], &all, &all].concat() {
            let answer = match self.node.request(member, "get", key).await {
                Err(RequestError::Gone(_) | RequestError::Overloaded | RequestError::NoHandler) => {
                    continue;
                }
                answer => answer?,
            };
            if let Some((_, value)) = serde_json::from_slice::<Option<Entry>>(&answer)? {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    /// Hands all keys over, and leaves.
    pub(crate) async fn drain(self) -> Result<()> {
        timeout(TIMEOUT, self.shards.drain()).await??;
        Ok(self.node.leave().await?)
    }
}

/// Writes and reads keys during a join and a rolling restart. Returns the number of reads that
/// missed a key, and the number of keys that the members store.
pub(crate) async fn run() -> Result<(usize, usize)> {
    let start = async |name: &str, seed: Option<&Cache>| {
        let seed = seed.map(|seed| seed.node.advertise_addr().to_string());
        Cache::start(Node::builder().name(name).bind("127.0.0.1:0".parse()?).join(seed), 3).await
    };
    let mut caches = vec![start("a", None).await?];
    let (mut keys, mut missed) = (Vec::new(), 0);
    for name in ["b", "c", "a", "b", "c"] {
        // The members change while the last one is used.
        let user = caches[caches.len() - 1].clone();
        let change = async {
            if caches[0].node.name() == name {
                caches.remove(0).drain().await?;
            }
            caches.push(start(name, Some(&user)).await?);
            Result::Ok(())
        };
        let usage = async {
            for _ in 0..100 {
                keys.push(format!("key-{}", keys.len()));
                user.put(&keys[keys.len() - 1], &keys[keys.len() - 1]).await?;
            }
            for key in &keys {
                missed += usize::from(user.get(key).await?.as_ref() != Some(key));
            }
            Result::Ok(())
        };
        tokio::try_join!(change, usage)?;
    }
    let mut stored = HashMap::new();
    for cache in &caches {
        stored.extend(cache.entries.lock().unwrap().clone());
    }
    for cache in caches {
        cache.node.leave().await?;
    }
    Ok((missed, stored.len()))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let (missed, stored) = run().await?;
    println!("{stored} of 500 keys are stored, and {missed} reads missed one");
    Ok(())
}
