//! The part of `GET /v1/events` that the archive answers.

use std::sync::Arc;
use std::time::{Duration, Instant};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::Admin;
use crate::archive::completeness::CompletenessBody;
use crate::archive::subject::Filter;
use crate::archive::{Event, Positions, Selection};

/// The end of the past events, if the request has `since_ms`, `member` or `service`. It is sent
/// again, without the gaps of dropped events, when another gap begins or ends.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "HistoryEnd")]
pub struct HistoryEndBody {
    /// `history`.
    #[serde(rename = "type")]
    #[schemars(extend("enum" = ["history"]))]
    pub kind: String,
    pub complete: CompletenessBody,
    /// Whether the agent knows neither the requested member nor an event of it.
    pub is_member_unknown: bool,
    /// The same for the requested service.
    pub is_service_unknown: bool,
}

/// The past of one stream.
pub(super) struct PastEvents {
    /// The events that are still to be sent, with their ages.
    pub(super) events: std::vec::IntoIter<(Duration, Arc<Event>)>,
    /// The statement that is still to be sent.
    pub(super) complete: Option<CompletenessBody>,
    /// Its positions are those of the first live events.
    pub(super) selection: Selection,
    interrupted: watch::Receiver<()>,
    opened: Instant,
}

impl PastEvents {
    /// Selects at most `limit` events of each type.
    pub(super) fn new(admin: &Admin, mut selection: Selection, limit: usize) -> Self {
        let interrupted = admin.archive.interrupted.subscribe();
        let past = admin.archive.select(&selection, |_| limit);
        selection.from = Positions {
            node: past.next.node.max(selection.from.node),
            services: past.next.services.max(selection.from.services),
        };
        Self {
            events: past.events.into_iter(),
            complete: Some(past.complete),
            selection,
            interrupted,
            opened: Instant::now(),
        }
    }

    /// Waits for a change of the gaps, and prepares their statement. Cancel safe.
    pub(super) async fn follow_gaps(&mut self, admin: &Admin) {
        // The archive has the sender, and outlives each stream.
        let _ = self.interrupted.changed().await;
        let from = Positions { node: u64::MAX, services: u64::MAX };
        let window = self.selection.window.saturating_add(self.opened.elapsed());
        let none = Selection { filter: Filter::default(), window, from };
        self.complete = Some(admin.archive.select(&none, |_| 0).complete);
    }

    /// Returns the statement, unless it has been sent.
    pub(super) fn take_end(&mut self, admin: &Admin) -> Option<HistoryEndBody> {
        let complete = self.complete.take()?;
        let Filter { member, service, .. } = self.selection.filter.clone();
        let is_member_unknown = member.is_some_and(|name| {
            admin.node.members().views().get_any(&name).is_none()
                && !admin.archive.has_match(&Filter { member: Some(name), ..Filter::default() })
        });
        let is_service_unknown = service.is_some_and(|name| {
            !has_instances(admin, &name)
                && !admin.archive.has_match(&Filter { service: Some(name), ..Filter::default() })
        });
        let kind = "history".to_owned();
        Some(HistoryEndBody { kind, complete, is_member_unknown, is_service_unknown })
    }
}

#[cfg(feature = "catalog")]
fn has_instances(admin: &Admin, service: &str) -> bool {
    admin.catalog.as_ref().is_some_and(|catalog| {
        !catalog.infos(Some(service)).is_empty()
            || catalog.lost().iter().any(|it| it.service.eq_ignore_ascii_case(service))
    })
}

#[cfg(not(feature = "catalog"))]
fn has_instances(_: &Admin, _: &str) -> bool {
    false
}
