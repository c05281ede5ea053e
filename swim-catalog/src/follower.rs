//! Keeps the index equal to the keys of the live members.

use std::collections::HashMap;
use std::net::IpAddr;

use swim_cluster::kv::Copies;
use swim_cluster::{Members, Node};
use tokio::sync::watch;

use crate::index::Index;
use crate::instance::{Instance, KEY_PREFIX};

/// The keys and addresses that the index shows.
#[derive(Default)]
struct Shown {
    copies: Copies,
    /// The address of each member with instances; `None` while it is not live.
    addresses: HashMap<String, Option<IpAddr>>,
}

/// Follows the node until it stops.
pub(crate) async fn run(node: Node, index: watch::Sender<Index>) {
    let (kv, mut members, mut shown) = (node.kv(), node.watch(), Shown::default());
    let (mut keys, mut is_synced) = (kv.watch(KEY_PREFIX), false);
    let mut synced = std::pin::pin!(kv.synced());
    loop {
        let mut has_new_members = false;
        tokio::select! {
            update = keys.next() => if update.is_none() { return },
            changed = members.changed() => match changed {
                Ok(()) => has_new_members = true,
                Err(_) => return,
            },
            result = &mut synced, if !is_synced => match result {
                Ok(()) => is_synced = true,
                Err(error) => return tracing::debug!("the catalog ends: {error}"),
            },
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
    fn update(&mut self, index: &mut Index, (copies, members): (Copies, Members), are_new: bool) {
        let own = members.local().name.clone();
        // An isolated member would soon take all others for dead. Its last answers are better.
        let was_stale = std::mem::replace(&mut index.is_stale, members.is_isolated());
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
