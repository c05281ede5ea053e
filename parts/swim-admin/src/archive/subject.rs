//! The subject of an event, by which clients filter, and by which events share their room.

use swim_cluster::{EventItem, EventKind, MemberEvent, MemberState, Reason, UserEvent};

use crate::service_events::ServiceEventBody;

pub(super) const SERVICE: &str = "service";
const QUERY: &str = "query";

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subject {
    /// The member that has changed, has the instance, or has sent the event.
    pub(super) member: String,
    /// The service of an instance or of a deploy.
    pub(super) service: Option<String>,
    /// The ID of the instance, or the name of the user event or query.
    pub(super) name: String,
    /// Whether it is a first join, new metadata, a user event or a query.
    pub(super) is_routine: bool,
}

impl Subject {
    /// Returns the type of an event and its subject. A number of missed events has neither.
    pub(crate) fn of_item(item: &EventItem) -> Option<(&'static str, Self)> {
        match item {
            EventItem::Event(event) => {
                let (member, is_routine) = (event.name.clone(), is_routine(event));
                Some((event.kind.as_str(), Self { member, is_routine, ..Self::default() }))
            }
            EventItem::User(event) => Some(("user", Self::of_sender(event))),
            EventItem::Query(query) => {
                Some((QUERY, Self { service: deployed_service(query), ..Self::of_sender(query) }))
            }
            _ => None,
        }
    }

    pub(crate) fn of_instance(event: &ServiceEventBody) -> Self {
        let (member, service) = (event.member.clone(), Some(event.service.clone()));
        Self { member, service, name: event.id.clone(), is_routine: false }
    }

    fn of_sender(event: &UserEvent) -> Self {
        let (member, name) = (event.origin.clone(), event.name.clone());
        Self { member, service: None, name, is_routine: true }
    }
}

fn is_routine(event: &MemberEvent) -> bool {
    let is_new_member = event.old_state.is_none() && event.state == Some(MemberState::Alive);
    let has_moved_or_restarted = event.old_address.is_some() || event.reason == Reason::Restarted;
    is_new_member || (event.kind == EventKind::Updated && !has_moved_or_restarted)
}

#[cfg(feature = "catalog")]
fn deployed_service(query: &UserEvent) -> Option<String> {
    use swim_catalog::internal::deploy::DeployOrder;

    if query.name != DeployOrder::QUERY {
        return None;
    }
    DeployOrder::decode(&query.payload).ok().map(|order| order.service)
}

#[cfg(not(feature = "catalog"))]
fn deployed_service(_: &UserEvent) -> Option<String> {
    None
}

/// The conditions that a subject must all meet.
#[derive(Debug, Clone, Default)]
pub(crate) struct Filter {
    pub(crate) member: Option<String>,
    pub(crate) service: Option<String>,
    pub(crate) skips_routine: bool,
    pub(crate) skips_instances: bool,
}

impl Filter {
    pub(crate) fn matches(&self, subject: &Subject) -> bool {
        let has_service = |name: &String| {
            subject.service.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(name))
        };
        self.member.as_ref().is_none_or(|name| *name == subject.member)
            && self.service.as_ref().is_none_or(has_service)
            && !(self.skips_routine && subject.is_routine)
    }

    /// Returns false if no event of this type matches, so that its gaps do not matter.
    pub(super) fn can_match(&self, event_type: &str) -> bool {
        match event_type {
            SERVICE => !self.skips_instances,
            QUERY => !self.skips_routine,
            "user" => !self.skips_routine && self.service.is_none(),
            _ => self.service.is_none(),
        }
    }
}
