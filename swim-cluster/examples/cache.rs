//! A sharded cache that needs no socket of its own. Keys move when members join, drain or
//! restart.
//!
//! ```sh
//! cargo run -p swim-cluster --example cache
//! ```
//!
//! Each key has one copy, so a crash loses the keys of that member. Of two writes to a key, the one
//! with the later system time wins.

use std::collections::{HashMap, HashSet};
use std::error::Error;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use swim_cluster::{Decline, Node, RequestError, WeakNode};
use tokio::time::{sleep, timeout};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;
/// The time of a write in microseconds, and its value.
type Entry = (u64, String);

/// Pause before a step is tried again, while the members' rings differ.
const RETRY: Duration = Duration::from_millis(100);

/// The keys that one member stores.
#[derive(Default)]
struct Shard {
    entries: HashMap<String, Entry>,
    /// The keys that were written since they were last sent to another member.
    received: HashSet<String>,
    is_draining: bool,
}

impl Shard {
    fn store(&mut self, key: String, entry: Entry) -> std::result::Result<(), Decline> {
        if self.is_draining {
            return Err(Decline::Busy);
        }
        self.received.insert(key.clone());
        let stored = self.entries.entry(key).or_default();
        *stored = entry.max(std::mem::take(stored));
        Ok(())
    }

    fn start_sending(&mut self, key: &str) -> Option<Entry> {
        self.received.remove(key);
        self.entries.get(key).cloned()
    }
}

#[derive(Clone)]
struct Cache {
    node: Node,
    shard: Arc<Mutex<Shard>>,
}

impl Cache {
    async fn start(name: &str, seed: Option<&Self>, folder: &Path) -> Result<Self> {
        let seed = seed.map(|seed| seed.node.advertise_addr().to_string());
        // In standby, the member gets no keys before it has its handlers.
        let node = Node::builder().name(name).bind("127.0.0.1:0".parse()?).join(seed);
        let node = node.data_dir(folder.join(name)).standby(true).spawn().await?;
        let shard = Arc::<Mutex<Shard>>::default();
        let (read, written) = (Arc::clone(&shard), Arc::clone(&shard));
        node.handle_requests("get", async move |request| {
            let key = str::from_utf8(request.payload())?;
            Ok(serde_json::to_vec(&read.lock().unwrap().entries.get(key))?)
        });
        node.handle_requests("put", async move |request| {
            let (key, entry) = serde_json::from_slice(request.payload())?;
            written.lock().unwrap().store(key, entry)?;
            Ok(Vec::new())
        });
        node.joined().await?;
        // A member that loads its keys from a database would next wait for a majority in the ring.
        // This one starts empty, and hands over what it gets while the ring is still small.
        node.set_standby(false).await?;
        tokio::spawn(follow_ring(node.downgrade(), Arc::clone(&shard)));
        Ok(Self { node, shard })
    }

    async fn put(&self, key: &str, value: &str) -> Result<()> {
        let entry: Entry = (UNIX_EPOCH.elapsed()?.as_micros().try_into()?, value.to_owned());
        let write = serde_json::to_vec(&(key, entry))?;
        loop {
            let ring = self.node.members().ring();
            match self.node.request(ring.owner(key).ok_or("no member")?, "put", &*write).await {
                Ok(_) => return Ok(()),
                // The owner drains, leaves or has gone, and this node's ring follows soon.
                Err(RequestError::Overloaded | RequestError::Gone(_)) => sleep(RETRY).await,
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Asks the owner. If the key is not there, it may be on its way: the other members are asked,
    /// and then all again, because it may have passed the search.
    async fn get(&self, key: &str) -> Result<Option<String>> {
        let members = self.node.members();
        let ring = members.ring();
        let all = || members.live().map(|member| member.name.as_str());
        for member in ring.owner(key).into_iter().chain(all()).chain(all()) {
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
    async fn drain(self) -> Result<()> {
        self.node.set_standby(true).await?;
        self.shard.lock().unwrap().is_draining = true;
        while !self.shard.lock().unwrap().entries.is_empty() {
            self.node.members().ring().members().next().ok_or("no member can take the keys")?;
            sleep(RETRY).await;
        }
        Ok(self.node.leave().await?)
    }
}

/// Moves keys to their owners until the node stops. It looks regularly too, because a member with
/// an older ring can send a key here.
async fn follow_ring(node: WeakNode, shard: Arc<Mutex<Shard>>) -> Option<()> {
    let mut changes = node.upgrade()?.watch();
    loop {
        hand_over(&node.upgrade()?, &shard).await;
        let _ = timeout(5 * RETRY, changes.changed()).await;
    }
}

/// Sends each key of another owner there, and deletes it once that member has it.
async fn hand_over(node: &Node, shard: &Mutex<Shard>) {
    let ring = node.members().ring();
    let keys: Vec<String> = shard.lock().unwrap().entries.keys().cloned().collect();
    for key in keys {
        let Some(owner) = ring.owner(&key).filter(|owner| *owner != node.name()) else { continue };
        let Some(entry) = shard.lock().unwrap().start_sending(&key) else { continue };
        let Ok(write) = serde_json::to_vec(&(&key, &entry)) else { continue };
        if node.request(owner, "put", write).await.is_err() {
            continue;
        }
        // An entry that has arrived meanwhile stays, also an equal one: a member with another ring
        // may have sent it here, and deletes its copy.
        let mut shard = shard.lock().unwrap();
        if !shard.received.remove(&key) {
            shard.entries.remove(&key);
        }
    }
}

/// Writes and reads keys during two joins and a rolling restart. Returns the number of reads that
/// missed a key, and the number of keys that the members store.
pub(crate) async fn run() -> Result<(usize, usize)> {
    let folder = tempfile::tempdir()?;
    let mut caches = vec![Cache::start("a", None, folder.path()).await?];
    let (mut keys, mut missed) = (Vec::new(), 0);
    for name in ["b", "c", "a", "b", "c"] {
        // The members change while the last one is used.
        let user = caches[caches.len() - 1].clone();
        let change = async {
            if caches[0].node.name() == name {
                caches.remove(0).drain().await?;
            }
            caches.push(Cache::start(name, Some(&user), folder.path()).await?);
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
    // Each restarted member owns keys again.
    caches[2].node.watch().wait_for(|members| members.ring().members().len() == 3).await?;
    for cache in &caches {
        stored.extend(cache.shard.lock().unwrap().entries.clone());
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
