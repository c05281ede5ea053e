//! Keeps the index equal to the keys of the live members.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use swim_cluster::kv::Copies;
use swim_cluster::{Members, Node};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::index::Index;
use crate::instance::{Instance, KEY_PREFIX};

/// Time after an isolation in which the others can refute the deaths that this member has declared.
const RETURN_TIME: Duration = Duration::from_secs(3);

/// The keys and addresses that the index shows.
#[derive(Default)]
struct Shown {
    copies: Copies,
    /// The address of each member with instances; `None` while it is not live.
    addresses: HashMap<String, Option<IpAddr>>,
    /// When the old answers end at the latest, after an isolation.
    stale_until: Option<Instant>,
}

/// Follows the node until it stops.
pub(crate) async fn run(node: Node, index: watch::Sender<Index>) {
    let (kv, mut members, mut shown) = (node.kv(), node.watch(), Shown::default());
    let (mut keys, mut is_synced) = (kv.watch(KEY_PREFIX), false);
    let mut synced = std::pin::pin!(kv.synced());
    loop {
        let mut has_new_members = false;
        tokio::select! {
            // In a fixed order, so that equal seeds give equal runs.
            biased;
            changed = members.changed() => match changed {
                Ok(()) => has_new_members = true,
                Err(_) => return,
            },
            () = sleep_until(shown.stale_until.unwrap_or_else(Instant::now)),
                if shown.stale_until.is_some() => {}
            result = &mut synced, if !is_synced => match result {
                Ok(()) => is_synced = true,
                Err(error) => return tracing::debug!("the catalog ends: {error}"),
            },
            update = keys.next() => if update.is_none() { return },
        }
        index.send_if_modified(|index| {
            let before = (index.version, index.is_synced);
            shown.update(index, (kv.all(), node.members()), has_new_members);
            index.is_synced = is_synced;
            before != (index.version, is_synced)
        });
    }
}

fn live_address(members: &Members, name: &str) -> Option<IpAddr> {
    members.get(name).filter(|it| it.state.is_live()).map(|it| it.address.ip().to_canonical())
}

impl Shown {
    /// Returns true while the last answers are better than membership: an isolated member takes all
    /// others for dead, and still does for a moment after its return.
    fn keeps_answers(&mut self, members: &Members, was_stale: bool) -> bool {
        let until = self.stale_until.take().unwrap_or(Instant::now() + RETURN_TIME);
        if members.is_isolated() || !was_stale {
            return members.is_isolated();
        }
        let mut shown = self.addresses.iter().filter(|(_, address)| address.is_some());
        let lacks_one = shown.any(|(member, _)| live_address(members, member).is_none());
        self.stale_until = Some(until).filter(|until| lacks_one && Instant::now() < *until);
        self.stale_until.is_some()
    }

    fn update(&mut self, index: &mut Index, (copies, members): (Copies, Members), are_new: bool) {
        let own = members.local().name.clone();
        let was_stale = index.is_stale;
        index.is_stale = self.keeps_answers(&members, was_stale);
        for update in copies.updates_since(&self.copies, KEY_PREFIX) {
            let member = update.member;
            if index.is_stale && member != own {
                continue;
            }
            let address = self.addresses.entry(member.clone());
            let Some(ip) = *address.or_insert_with(|| live_address(&members, &member)) else {
                continue;
            };
            for change in update.changes {
                let decode = |value| Instance::decode((&member, ip), change.key(), value);
                index.set(
                    &member,
                    &change.key()[KEY_PREFIX.len()..],
                    change.value().and_then(decode),
                );
            }
        }
        self.copies = copies;
        if index.is_stale || !are_new && !was_stale {
            return;
        }
        if was_stale {
            self.addresses.extend(self.copies.iter().map(|(member, _)| (member.to_owned(), None)));
        }
        self.addresses.retain(|member, shown| {
            let (address, snapshot) = (live_address(&members, member), self.copies.of(member));
            if std::mem::replace(shown, address) != address || was_stale {
                index.remove_member(member);
                for (ip, snapshot) in address.into_iter().zip(snapshot) {
                    for (key, value) in snapshot.prefix(KEY_PREFIX) {
                        let instance = Instance::decode((member, ip), key, value);
                        index.set(member, &key[KEY_PREFIX.len()..], instance);
                    }
                }
            }
            snapshot.is_some()
        });
        index.set_members(members);
    }
}
