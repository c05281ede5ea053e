//! The other live members that run an extension.

use std::sync::OnceLock;

use swim_core::MemberId;

use crate::env::Env;
use crate::extension::{ExtensionId, announcement};
use crate::shared_list::make_room;
use crate::view::members::Members;

/// The peers of one extension. Their list copies each name, so it exists only once it was read.
pub(super) struct Peers {
    id: ExtensionId,
    sorted: OnceLock<Vec<MemberId>>,
}

fn is_peer(env: &Env, id: ExtensionId, name: &str) -> bool {
    let member = env.protocol.record(name);
    name != env.own_name()
        && member.is_some_and(|it| it.state.is_live() && announcement::has(it, id))
}

fn find(sorted: &[MemberId], name: &str) -> Result<usize, usize> {
    sorted.binary_search_by(|peer| peer.as_str().cmp(name))
}

impl Peers {
    pub(super) fn new(id: ExtensionId) -> Self {
        Self { id, sorted: OnceLock::new() }
    }

    /// Returns all peers, sorted by name.
    pub(super) fn sorted(&self, env: &Env, members: &Members) -> &[MemberId] {
        self.sorted.get_or_init(|| {
            let names = members.views().iter().map(|member| member.name());
            let peers = names.filter(|name| is_peer(env, self.id, name));
            let mut peers = Vec::from_iter(peers.map(MemberId::from));
            peers.shrink_to_fit();
            peers
        })
    }

    pub(super) fn contains(&self, env: &Env, name: &str) -> bool {
        match self.sorted.get() {
            Some(sorted) => find(sorted, name).is_ok(),
            None => is_peer(env, self.id, name),
        }
    }

    /// Adds or removes a member that has changed.
    pub(super) fn follow(&mut self, env: &Env, name: &str) {
        let Some(sorted) = self.sorted.get_mut() else { return };
        match (find(sorted, name), is_peer(env, self.id, name)) {
            (Err(at), true) => {
                make_room(sorted);
                sorted.insert(at, name.into());
            }
            (Ok(at), false) => drop(sorted.remove(at)),
            _ => {}
        }
    }
}
