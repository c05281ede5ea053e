//! The events and queries that run the commands of handlers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::SystemTime;

use swim_cluster::kv::{Change, Update};
use swim_cluster::{
    Decline, EventKind, MemberEvent, MemberState, Members, ReceivedQuery, UserEvent,
};

use crate::json::{MemberJson, rfc3339};

/// An event or a query that can trigger handlers.
#[derive(Debug)]
pub(crate) enum Trigger {
    Member(Box<MemberChange>),
    Key(Box<KeyChange>),
    Service(Box<ServiceChange>),
    User(UserEvent),
    Query(ReceivedQuery),
}

/// A member event, with the metadata that the member had then. Its command may run much later.
#[derive(Debug, Clone)]
pub(crate) struct MemberChange {
    /// The name of the kind in filters.
    pub(super) kind: &'static str,
    pub(super) address: SocketAddr,
    pub(super) metadata: BTreeMap<String, String>,
    pub(super) body: MemberJson,
}

/// A key of a member that was set or removed.
#[derive(Debug)]
pub(crate) struct KeyChange {
    pub(super) member: String,
    pub(super) version: u64,
    pub(super) key: String,
    /// `None` if the key was removed while this agent was down.
    pub(super) change: Option<Change>,
}

impl KeyChange {
    /// Returns `None` if the key was removed.
    pub(super) fn value(&self) -> Option<&[u8]> {
        self.change.as_ref()?.value()
    }
}

/// An instance of a service that is new, has changed or is gone.
#[derive(Debug, Clone)]
pub struct ServiceChange {
    pub(crate) service: String,
    pub(crate) id: String,
    pub(crate) member: String,
    /// `HOST:PORT`.
    pub(crate) address: String,
    /// The status of the instance, or `gone`.
    pub(crate) status: &'static str,
    /// All of the instance.
    pub(crate) json: String,
}

impl ServiceChange {
    pub(crate) const GONE: &str = "gone";
}

impl MemberChange {
    pub(super) fn is_live(&self) -> bool {
        matches!(self.body.state.as_deref(), Some("alive" | "suspect"))
    }

    /// Returns the reap of a live member as a leave. `force-leave --prune` skips that state, but
    /// scripts rely on a leave or a failure after each join.
    pub(super) fn as_skipped_leave(&self) -> Option<Self> {
        let was_live = matches!(self.body.old_state.as_deref(), Some("alive" | "suspect"));
        if self.kind != "member-reap" || !was_live {
            return None;
        }
        let mut leave = Self { kind: "member-leave", ..self.clone() };
        leave.body.kind = EventKind::Left.as_str();
        leave.body.state = Some(MemberState::Left.to_string());
        Some(leave)
    }

    /// Returns a change of the address as a failure and a join. Serf's members never move, so its
    /// scripts expect these.
    pub(super) fn as_serf_events(&self) -> Option<[Trigger; 2]> {
        let old = self.body.old_address.filter(|_| self.kind == "member-update")?;
        let failed = Self { kind: "member-failed", address: old, ..self.clone() };
        let joined = Self { kind: "member-join", ..self.clone() };
        Some([failed, joined].map(|change| Trigger::Member(Box::new(change))))
    }
}

impl Trigger {
    /// Returns `None` for events that trigger no handlers.
    pub(super) fn of_member(event: MemberEvent, members: &Members) -> Option<Self> {
        let (kind, address) = (filter_name(event.kind)?, event.address);
        // The own leave races with the stop of the handlers, so they would get it only sometimes.
        if event.kind == EventKind::Left && event.name == members.local().name {
            return None;
        }
        let member = members.views().get(&event.name);
        let metadata = member.map(|it| it.to_info().metadata).unwrap_or_default();
        let body = event.into();
        Some(Self::Member(Box::new(MemberChange { kind, address, metadata, body })))
    }

    pub(super) fn of_update(
        Update { member, version, changes, .. }: Update,
    ) -> impl Iterator<Item = Self> {
        let trigger = move |change: Change| KeyChange {
            member: member.clone(),
            version,
            key: change.key().to_owned(),
            change: Some(change),
        };
        changes.into_iter().map(move |change| Self::Key(Box::new(trigger(change))))
    }

    /// Creates the event of a member that entered `state` before this agent started.
    pub(super) fn before_start(
        name: String,
        address: SocketAddr,
        state: MemberState,
        metadata: BTreeMap<String, String>,
    ) -> Self {
        let (kind, event) = match state {
            MemberState::Left => ("member-leave", EventKind::Left),
            MemberState::Dead => ("member-failed", EventKind::Died),
            MemberState::Alive | MemberState::Suspect => ("member-join", EventKind::Joined),
        };
        let body = MemberJson {
            kind: event.as_str(),
            name,
            address,
            old_address: None,
            old_state: (!state.is_live()).then(|| MemberState::Alive.to_string()),
            state: Some(state.to_string()),
            incarnation: "0".to_owned(),
            by: None,
            reason: "agent_restarted",
            changed: BTreeMap::new(),
            time: rfc3339(SystemTime::now()),
        };
        Self::Member(Box::new(MemberChange { kind, address, metadata, body }))
    }

    /// Returns the name of the kind in filters.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Member(change) => change.kind,
            Self::Key(_) => "kv",
            Self::Service(_) => "service",
            Self::User(_) => "user",
            Self::Query(_) => "query",
        }
    }

    /// Returns true if a key or an instance is gone.
    pub(super) fn is_removal(&self) -> bool {
        match self {
            Self::Key(key) => key.value().is_none(),
            Self::Service(instance) => instance.status == ServiceChange::GONE,
            _ => false,
        }
    }

    /// Returns the user event or query, if it is one.
    pub(super) fn user_event(&self) -> Option<&UserEvent> {
        match self {
            Self::Member(_) | Self::Key(_) | Self::Service(_) => None,
            Self::User(event) => Some(event),
            Self::Query(query) => Some(query.event()),
        }
    }

    pub(super) fn query(&self) -> Option<&ReceivedQuery> {
        match self {
            Self::Query(query) => Some(query),
            _ => None,
        }
    }

    /// Reports that one handler does not answer. The query is declined if no handler answers.
    pub(super) fn decline(&self, why: Decline) {
        if let Some(query) = self.query() {
            query.clone().decline(why);
        }
    }
}

fn filter_name(kind: EventKind) -> Option<&'static str> {
    Some(match kind {
        EventKind::Joined => "member-join",
        EventKind::Left => "member-leave",
        EventKind::Died => "member-failed",
        EventKind::Updated => "member-update",
        EventKind::Forgotten => "member-reap",
        EventKind::Suspected => "member-suspect",
        EventKind::Refuted => "member-refute",
        EventKind::Conflict => "member-conflict",
        // Filters have no names for newer kinds.
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn move_is_a_failure_and_a_join_for_serf() {
        let address = ([10, 0, 0, 2], 1).into();
        let trigger =
            Trigger::before_start("a".to_owned(), address, MemberState::Alive, BTreeMap::new());
        let Trigger::Member(mut change) = trigger else { panic!("{trigger:?}") };
        change.kind = "member-update";
        assert!(change.as_serf_events().is_none());
        change.body.old_address = Some(([10, 0, 0, 1], 1).into());
        let events = change.as_serf_events().unwrap().map(|trigger| match trigger {
            Trigger::Member(it) => format!("{} {}", it.kind, it.address),
            other => panic!("{other:?}"),
        });
        assert_eq!(events, ["member-failed 10.0.0.1:1", "member-join 10.0.0.2:1"]);
    }
}
