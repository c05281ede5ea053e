//! The events and queries that run the commands of handlers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::SystemTime;

use swim_cluster::kv::{Change, Update};
use swim_cluster::{
    Decline, EventKind, MemberEvent, MemberState, MemberView, Members, Reason, ReceivedQuery,
    UserEvent,
};

use crate::answer::Answer;
use crate::json::{MemberJson, rfc3339};

/// An event or a query that can trigger handlers.
#[derive(Debug)]
pub(crate) enum Trigger {
    Member(Box<MemberChange>),
    Key(Box<KeyChange>),
    Service(Box<ServiceChange>),
    User(UserEvent),
    /// It has an answer once its handlers are known.
    Query(ReceivedQuery, Option<Box<Answer>>),
    #[cfg(feature = "catalog")]
    Deploy(Box<OrderedStep>),
}

/// A step of `swim deploy`.
#[cfg(feature = "catalog")]
#[derive(Debug)]
pub(crate) struct OrderedStep {
    pub(super) query: ReceivedQuery,
    /// As the command gets it: with the name of its handler's query, and the version as the
    /// payload.
    pub(super) event: UserEvent,
    pub(super) order: swim_catalog::internal::deploy::DeployOrder,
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
    /// Returns `None` for events that trigger no handlers. `last` is the metadata in the member's
    /// event before this one.
    pub(super) fn of_event(
        event: MemberEvent,
        members: &Members,
        last: Option<&BTreeMap<String, String>>,
    ) -> Option<Self> {
        let (kind, address) = (filter_name(event.kind)?, event.address);
        // The own leave races with the stop of the handlers, so they would get it only sometimes.
        if event.kind == EventKind::Left && event.name == members.local().name {
            return None;
        }
        let metadata = metadata_at(&event, members.views().get(&event.name), last);
        Some(Self { kind, address, metadata, body: event.into() })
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
        Self { kind, address, metadata, body }
    }

    pub(super) fn is_live(&self) -> bool {
        matches!(self.body.state.as_deref(), Some("alive" | "suspect"))
    }

    /// Returns true for the death or leave of a member that was live or unknown.
    pub(super) fn is_departure(&self) -> bool {
        let was_gone = matches!(self.body.old_state.as_deref(), Some("dead" | "left"));
        matches!(self.kind, "member-failed" | "member-leave") && !was_gone
    }

    /// Turns a death or a leave into the reap that follows it now.
    pub(super) fn into_reap(self, reason: Reason) -> Trigger {
        let body = MemberJson {
            kind: EventKind::Forgotten.as_str(),
            old_address: None,
            old_state: self.body.state.clone(),
            state: None,
            by: None,
            reason: reason.as_str(),
            time: rfc3339(SystemTime::now()),
            ..self.body
        };
        let Self { address, metadata, .. } = self;
        Trigger::Member(Box::new(Self { kind: "member-reap", address, metadata, body }))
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
    /// scripts expect these. `last` is the metadata that the member had at its old address.
    pub(super) fn as_serf_events(
        &self,
        last: Option<&BTreeMap<String, String>>,
    ) -> Option<[Trigger; 2]> {
        let old = self.body.old_address.filter(|_| self.kind == "member-update")?;
        let metadata = last.cloned().unwrap_or_default();
        let failed = Self { kind: "member-failed", address: old, metadata, ..self.clone() };
        let joined = Self { kind: "member-join", ..self.clone() };
        Some([failed, joined].map(|change| Trigger::Member(Box::new(change))))
    }
}

impl Trigger {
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

    /// Returns [`MemberChange::before_start`] as a trigger.
    pub(super) fn before_start(
        name: String,
        address: SocketAddr,
        state: MemberState,
        metadata: BTreeMap<String, String>,
    ) -> Self {
        Self::Member(Box::new(MemberChange::before_start(name, address, state, metadata)))
    }

    /// Returns the name of the kind in filters.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Member(change) => change.kind,
            Self::Key(_) => "kv",
            Self::Service(_) => "service",
            Self::User(_) => "user",
            Self::Query(..) => "query",
            #[cfg(feature = "catalog")]
            Self::Deploy(_) => "query",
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

    /// Returns true for a step of `swim deploy`, which is meant for one handler alone.
    pub(super) fn is_ordered_step(&self) -> bool {
        self.query().is_some() && !matches!(self, Self::Query(..))
    }

    /// Returns true for a query whose sender waits no longer.
    pub(super) fn is_expired(&self) -> bool {
        self.query().is_some_and(|query| query.time_left().is_zero())
    }

    /// Returns the user event or query, if it is one.
    pub(super) fn user_event(&self) -> Option<&UserEvent> {
        match self {
            Self::Member(_) | Self::Key(_) | Self::Service(_) => None,
            Self::User(event) => Some(event),
            Self::Query(query, _) => Some(query.event()),
            #[cfg(feature = "catalog")]
            Self::Deploy(step) => Some(&step.event),
        }
    }

    pub(super) fn query(&self) -> Option<&ReceivedQuery> {
        match self {
            Self::Query(query, _) => Some(query),
            #[cfg(feature = "catalog")]
            Self::Deploy(step) => Some(&step.query),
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

/// Returns the metadata that a member had at an event. Its `listed` record may be ahead of the
/// event, and even be that of a successor with the same name.
fn metadata_at(
    event: &MemberEvent,
    listed: Option<&MemberView>,
    last: Option<&BTreeMap<String, String>>,
) -> BTreeMap<String, String> {
    let is_new_process = event.kind == EventKind::Joined
        || event.reason == Reason::Restarted
        || event.kind == EventKind::Updated && event.old_address.is_some();
    if let Some(listed) = listed
        && (listed.incarnation() == event.incarnation || is_new_process || last.is_none())
    {
        return listed.to_info().metadata;
    }
    let mut metadata = last.cloned().unwrap_or_default();
    for (key, value) in &event.changed {
        match value {
            Some(value) => metadata.insert(key.clone(), value.clone()),
            None => metadata.remove(key),
        };
    }
    metadata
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
    use std::time::Duration;

    use swim_cluster::swim_transport::Network;
    use swim_cluster::{EventItem, Node};
    use tokio::time::{sleep, timeout};

    use super::*;

    #[test]
    fn move_is_a_failure_and_a_join_for_serf() {
        let address = ([10, 0, 0, 2], 1).into();
        let [old, new] = ["web", "batch"].map(|it| BTreeMap::from([("role".into(), it.into())]));
        let mut change = MemberChange::before_start("a".into(), address, MemberState::Alive, new);
        change.kind = "member-update";
        assert!(change.as_serf_events(Some(&old)).is_none());
        change.body.old_address = Some(([10, 0, 0, 1], 1).into());
        let events = change.as_serf_events(Some(&old)).unwrap().map(|trigger| match trigger {
            Trigger::Member(it) => format!("{} {} {}", it.kind, it.address, it.metadata["role"]),
            other => panic!("{other:?}"),
        });
        assert_eq!(events, ["member-failed 10.0.0.1:1 web", "member-join 10.0.0.2:1 batch"]);
    }

    #[tokio::test(start_paused = true)]
    async fn late_reader_gets_the_metadata_of_each_event() {
        let network = Network::new();
        let start = async |name: &str, host: u8, role: &str| {
            let transport = network.bind(([10, 0, 0, host], 7946).into()).unwrap();
            let builder =
                Node::builder().name(name).transport(transport).metadata([("role", role)]);
            let node = builder.join((host > 1).then_some("10.0.0.1:7946")).spawn().await.unwrap();
            sleep(Duration::from_secs(60)).await;
            node
        };
        let reader = start("a", 1, "proxy").await;
        let first = start("b", 2, "web").await;
        let mut last = reader.members().views().get("b").unwrap().to_info().metadata;
        let mut events = reader.events();
        first.patch_metadata([("role", Some("db".to_owned()))]).await.unwrap();
        sleep(Duration::from_secs(60)).await;
        first.abort().await;
        sleep(Duration::from_secs(60)).await;
        let _successor = start("b", 3, "batch").await;
        let mut seen = Vec::new();
        while let Ok(Some(EventItem::Event(event))) = timeout(Duration::ZERO, events.next()).await {
            let change = MemberChange::of_event(event, &reader.members(), Some(&last)).unwrap();
            last = change.metadata;
            if change.kind != "member-suspect" {
                seen.push(format!("{} {}", change.kind, last["role"]));
            }
        }
        // The successor may raise its incarnation afterwards.
        assert_eq!(seen[..3], ["member-update db", "member-failed db", "member-join batch"]);
    }
}
