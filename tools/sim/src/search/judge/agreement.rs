//! After the last fault, all members list the running ones, with their metadata and their keys.

use std::time::Duration;

use swim_core::{MemberIdx, MemberState, Time};
use swim_kv::{Copies, Snapshot};
use swim_node::Members;

use super::violation::{Kind, Violation};
use crate::nodes::identity::member_named;
use crate::search::schedule::Cluster;

/// Time to recover beyond the tolerated pause. Attempts to reconnect can be a minute apart.
const RECOVERY: Duration = Duration::from_secs(180);

/// The snapshots that the user of a running member gets.
pub(in crate::search) struct View {
    pub(in crate::search) host: MemberIdx,
    pub(in crate::search) members: Members,
    pub(in crate::search) keys: Copies,
}

/// Returns the time after the last fault by which the views must agree.
pub(in crate::search) fn time_limit(cluster: &Cluster) -> Duration {
    cluster.tolerate_pause + RECOVERY
}

/// Returns the first difference between the lists, or else all differences between the keys.
pub(in crate::search) fn judge(at: Time, views: &[View]) -> Vec<Violation> {
    for view in views {
        if let Some((subject, how)) = wrong_entry(view, views) {
            let (kind, observer) = (Kind::ListsDiffer, view.host);
            let text = format!("{} lists {} {how}", observer.0, subject.0);
            return vec![Violation { kind, at, observer, subject, text }];
        }
    }
    let mut violations = Vec::new();
    for owner in views {
        let name = &owner.members.local().name;
        for view in views.iter().filter(|view| !keys_of(view, name).eq(keys_of(owner, name))) {
            let (kind, observer, subject) = (Kind::KeysDiffer, view.host, owner.host);
            let text = format!("{} does not have the keys of {}", observer.0, subject.0);
            violations.push(Violation { kind, at, observer, subject, text });
        }
    }
    violations
}

fn keys_of<'a>(view: &'a View, name: &str) -> impl Iterator<Item = (&'a str, &'a [u8])> {
    view.keys.of(name).into_iter().flat_map(Snapshot::iter)
}

fn wrong_entry(view: &View, views: &[View]) -> Option<(MemberIdx, &'static str)> {
    // The last survivor cannot know that the fault is not its own, and says that it is isolated.
    let is_excused = views.len() == 1 && view.members.is_isolated();
    if view.members.live_count() > views.len() && !is_excused {
        let runs = |name: &str| views.iter().any(|it| it.members.local().name == name);
        let ended = view.members.live().find(|it| !runs(&it.name))?;
        return Some((member_named(&ended.name), "although it has ended"));
    }
    views.iter().find_map(|other| {
        let own = other.members.local();
        let how = match view.members.get(&own.name) {
            None => "not at all",
            Some(entry) if entry.state != MemberState::Alive => entry.state.as_str(),
            Some(entry) if entry.metadata != own.metadata => "with old metadata",
            Some(_) => return None,
        };
        Some((other.host, how))
    })
}
