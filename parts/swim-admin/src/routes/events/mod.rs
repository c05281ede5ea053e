//! `GET /v1/events`: events of members, users and services as server-sent events.

pub mod past;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime};

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{Response, sse};
use futures_util::future::OptionFuture;
use futures_util::{StreamExt as _, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use swim_cluster::{EventItem, EventStream, MemberEvent, UserEvent};
use swim_util::right::Grant;
use tokio::sync::OwnedSemaphorePermit;

use crate::archive::subject::Filter;
use crate::archive::{Event, Positions, Selection};
use crate::body::Parameters;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::payload::PayloadBody;
use crate::response::{EndOfInput, event_stream};
use crate::service_events::{ServiceEventBody, ServiceReader};
use crate::time::rfc3339;
use crate::{Admin, MAX_STREAMS, Shared};
use past::{HistoryEndBody, PastEvents};

/// Header in which a client that reconnects names the last event that it has received.
const LAST_EVENT_ID: &str = "last-event-id";

/// The highest `since_ms`, which selects all stored events. JSON's numbers are exact up to here.
pub const MAX_SINCE_MS: u64 = (1 << 53) - 1;

/// The query of `GET /v1/events`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EventsQuery {
    /// Number of past events to send first. With `since_ms`, `member` or `service`, a number above
    /// 0 limits the past events of each type.
    #[serde(default)]
    #[schemars(range(max = EventStream::KEPT))]
    pub backlog: usize,
    /// Whether the stream also has the changes of the health of instances.
    #[serde(default)]
    pub services: bool,
    /// Whether the stream ends after the stored events, for a client that polls. It then begins
    /// with an `id` without data, and the changes of instances have a `backlog` of their own.
    #[serde(default)]
    pub once: bool,
    /// Begins with the events of the last milliseconds, and then a `history` that says which are
    /// missing. Each type is stored apart, so that user events displace no death.
    #[schemars(range(max = MAX_SINCE_MS))]
    pub since_ms: Option<u64>,
    /// Selects the events of this member and of its instances, and those that it has sent.
    pub member: Option<String>,
    /// Selects the deploys of this service and the changes of its instances. It implies `services`.
    pub service: Option<String>,
}

impl EventsQuery {
    /// Returns the age of the oldest past event, if the archive answers this query.
    fn window(&self) -> Option<Duration> {
        match self.since_ms {
            Some(since) => Some(Duration::from_millis(since)),
            None if self.member.is_none() && self.service.is_none() => None,
            None if self.backlog == 0 => Some(Duration::ZERO),
            None => Some(Duration::MAX),
        }
    }
}

/// The data of one server-sent event of `GET /v1/events`.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "Event")]
pub enum StreamBody {
    /// An event of a member.
    Event(Box<EventBody>),
    /// A user event or a query.
    User(UserEventBody),
    /// A change of an instance, if the request has `services=true`.
    Service(Box<ServiceEventBody>),
    /// The reader was too slow and missed events.
    Missed(MissedBody),
    /// The past events are over.
    History(Box<HistoryEndBody>),
}

impl StreamBody {
    fn shown_to(self, grant: Grant) -> Self {
        match self {
            Self::User(mut event) if grant.is_restricted() => {
                let payload = std::mem::take(&mut event.payload);
                event.payload_left_out = payload.payload.as_deref() != Some("");
                Self::User(event)
            }
            Self::Service(event) => Self::Service(Box::new(event.shown_to(grant))),
            Self::User(_) | Self::Event(_) | Self::Missed(_) | Self::History(_) => self,
        }
    }
}

/// An event of a member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MemberEvent")]
pub struct EventBody {
    /// `joined`, `suspected`, `refuted`, `died`, `left`, `updated`, `forgotten` or `conflict`.
    #[serde(rename = "type")]
    pub kind: String,
    pub name: String,
    pub address: String,
    /// Previous address of a member that has moved. In a name conflict, the address of the other
    /// member.
    pub old_address: Option<String>,
    /// `null` for a new member.
    pub old_state: Option<String>,
    /// `null` for a reaped member.
    pub state: Option<String>,
    /// A decimal number. It grows when the member restarts, changes its metadata or refutes a
    /// suspicion.
    pub incarnation: String,
    /// Name of the member that sent the update, if known.
    pub by: Option<String>,
    /// How the agent learned of the change, such as `probe_failed` or `rumor`.
    pub reason: String,
    /// Changed metadata of an updated member. Removed keys are `null`.
    pub changed: BTreeMap<String, Option<String>>,
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
}

/// A user event or a query.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "UserEvent")]
pub struct UserEventBody {
    /// `user` or `query`.
    #[serde(rename = "type")]
    #[schemars(extend("enum" = ["user", "query"]))]
    pub kind: String,
    pub name: String,
    #[serde(flatten)]
    pub payload: PayloadBody,
    /// Whether it has a payload that this client may not read. See `restricted` in `/v1/info`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub payload_left_out: bool,
    /// Name of the member that sent it.
    pub origin: String,
    /// Lamport time at the sender, as a decimal number.
    pub ltime: String,
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
}

/// Events that a slow reader missed.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MissedEvents")]
pub struct MissedBody {
    /// `missed`.
    #[serde(rename = "type")]
    #[schemars(extend("enum" = ["missed"]))]
    pub kind: String,
    /// Number of events.
    pub missed: u64,
}

pub(crate) fn describe() -> Operation {
    let resume = "The `id` of the last event that you received. The stream continues after it, \
        and `backlog` is ignored, except as a limit for each type. With an unknown ID, it begins \
        with all stored events.";
    Operation::new("events", "streamEvents", "Follow member events, user events and queries")
        .query::<EventsQuery>()
        .parameter("header", "Last-Event-ID", resume, json!({ "type": "string" }))
        .events::<StreamBody>(
            "Server-sent events, until the agent stops. Each has an `id`, except those before the \
             first `history`.",
        )
        .error(503, &too_many_streams())
}

/// Describes the error at the limit that all event streams share.
pub(super) fn too_many_streams() -> String {
    format!("{MAX_STREAMS} event streams are open already.")
}

/// Responds with the last `backlog` events and a live stream of further ones. A client that
/// reconnects gets the events since the last one that it has received.
pub(crate) async fn events(
    State(admin): Shared,
    Extension(grant): Extension<Grant>,
    EndOfInput(input_end): EndOfInput,
    headers: HeaderMap,
    Parameters(query): Parameters<EventsQuery>,
) -> Result<Response, ApiError> {
    let EventsQuery { backlog, once, .. } = query;
    let (window, services) = (query.window(), query.services || query.service.is_some());
    if backlog > EventStream::KEPT {
        let kept = EventStream::KEPT;
        let message = format!("backlog: {backlog} is above the maximum of {kept}");
        return Err(ApiError::bad_request(message));
    }
    if let Some(since) = query.since_ms.filter(|it| *it > MAX_SINCE_MS) {
        let message = format!("since_ms: {since} is above the maximum of {MAX_SINCE_MS}");
        return Err(ApiError::bad_request(message));
    }
    let permit = admin.open_stream()?;
    let run = admin.started.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_micros();
    let last_id = headers.get(LAST_EVENT_ID);
    let mut from = last_id.map(|id| match services {
        true => positions_with_services(id, run),
        false => Positions { node: position_after(id, run), services: 0 },
    });
    let mut past = None;
    if let Some(window) = window {
        if from.is_none() {
            admin.archive.observe_node(&admin.node).await;
        }
        let (member, service) = (query.member, query.service);
        let filter = Filter { member, service, skips_instances: !services, skips_routine: false };
        let selection = Selection { filter, window, from: from.unwrap_or_default() };
        let limit = if backlog == 0 { usize::MAX } else { backlog };
        from = Some(past.insert(PastEvents::new(&admin, selection, limit)).selection.from);
    }
    let (events, services) = match from {
        Some(from) => (
            admin.node.events_from(from.node),
            services.then(|| admin.service_events.at(from.services)),
        ),
        None => (
            admin.node.events_with_backlog(backlog),
            services.then(|| admin.service_events.with_backlog(backlog)),
        ),
    };
    let position = events.position();
    let mut reader = EventReader {
        events,
        past,
        pending: None,
        position,
        services,
        run,
        grant,
        once,
        admin,
        _permit: permit,
    };
    if from.is_none() && !once {
        reader.limit_backlog(backlog as u64);
    }
    // An EventSource resumes only once it has an ID. Simpler clients may expect data in each frame.
    let is_event_source = headers.get(header::ACCEPT).is_some_and(|it| it == "text/event-stream");
    // An ID before the past events would let a client that reconnects skip them.
    let needs_id = window.is_none() && (once || (is_event_source && last_id.is_none()));
    let start = needs_id.then(|| sse::Event::default().id(reader.id()));
    Ok(event_stream(stream::iter(start).chain(stream::unfold(reader, next_event)), input_end))
}

/// Returns the next positions in both buffers, from an event ID of a stream with services.
fn positions_with_services(id: &HeaderValue, run: u128) -> Positions {
    let parse = || {
        let (position, of_services) =
            id.to_str().ok()?.strip_prefix(&format!("{run:x}-"))?.split_once('-')?;
        Some(Positions { node: position.parse().ok()?, services: of_services.parse().ok()? })
    };
    parse().unwrap_or_else(|| Positions { node: position_after(id, run), services: 0 })
}

/// Returns the position after an event ID. Returns 0 if the ID is invalid or belongs to another run
/// of the agent.
fn position_after(id: &HeaderValue, run: u128) -> u64 {
    let Ok(id) = id.to_str() else { return 0 };
    let Some((id_run, position)) = id.split_once('-') else { return 0 };
    if u128::from_str_radix(id_run, 16) != Ok(run) {
        return 0;
    }
    match position.parse::<u64>() {
        Ok(position) => position.saturating_add(1),
        Err(_) => 0,
    }
}

/// State of one event stream. The permit is released when the client has gone.
struct EventReader {
    events: EventStream,
    past: Option<PastEvents>,
    /// An item of `events` that waits for earlier events of services.
    pending: Option<EventItem>,
    /// The position of the next item of `events` to send.
    position: u64,
    services: Option<ServiceReader>,
    run: u128,
    grant: Grant,
    /// Whether the stream ends instead of waiting for an event.
    once: bool,
    admin: Arc<Admin>,
    _permit: OwnedSemaphorePermit,
}

impl EventReader {
    /// Skips the oldest events, so that the backlogs of both buffers together have this length.
    fn limit_backlog(&mut self, backlog: u64) {
        let of_services = self.services.as_ref().map_or(0, ServiceReader::waiting);
        let of_node = self.admin.node.events_with_backlog(0).position() - self.position;
        for _ in 0..(of_node + of_services).saturating_sub(backlog).min(of_services) {
            self.try_next();
        }
    }

    /// Returns the earliest event that either buffer has.
    fn try_next(&mut self) -> Option<Event> {
        self.pending = self.pending.take().or_else(|| self.events.try_next());
        let until = self.pending.as_ref().map(time_of);
        match self.services.as_mut().and_then(|services| services.try_next(until)) {
            Some(Ok(event)) => Some(Event::Service(event)),
            Some(Err(missed)) => Some(Event::Node(EventItem::Missed(missed))),
            None => {
                self.position = self.events.position();
                self.pending.take().map(Event::Node)
            }
        }
    }

    /// Returns the next body after the past events, or `None` at the end of the stream.
    async fn next(&mut self) -> Option<StreamBody> {
        loop {
            if let Some(end) = self.past.as_mut().and_then(|past| past.take_end(&self.admin)) {
                return Some(StreamBody::History(Box::new(end)));
            }
            match self.try_next() {
                Some(event) if !self.is_selected(&event) => {
                    tokio::task::coop::consume_budget().await;
                }
                Some(Event::Node(item)) => return Some(stream_body(item)),
                Some(Event::Service(event)) => return Some(StreamBody::Service(Box::new(event))),
                None if self.once => return None,
                None => {
                    let change = OptionFuture::from(self.services.as_mut().map(|it| it.changed()));
                    let gap = self.past.as_mut().map(|it| it.follow_gaps(&self.admin));
                    tokio::select! {
                        item = self.events.next() => self.pending = Some(item?),
                        Some(()) = change => {}
                        Some(()) = OptionFuture::from(gap) => {}
                    }
                }
            }
        }
    }

    fn is_selected(&self, event: &Event) -> bool {
        let Some(past) = &self.past else { return true };
        event.subject().is_none_or(|subject| past.selection.filter.matches(&subject))
    }

    /// Returns the ID with which a client resumes at the next event.
    fn id(&self) -> String {
        match &self.services {
            Some(services) => format!("{:x}-{}-{}", self.run, self.position, services.position),
            // An ID without a number resumes at position 0.
            None if self.position == 0 => format!("{:x}-start", self.run),
            None => format!("{:x}-{}", self.run, self.position - 1),
        }
    }
}

fn time_of(item: &EventItem) -> SystemTime {
    match item {
        EventItem::Event(event) => event.time,
        EventItem::User(event) | EventItem::Query(event) => event.time,
        _ => SystemTime::UNIX_EPOCH,
    }
}

async fn next_event(mut reader: EventReader) -> Option<(sse::Event, EventReader)> {
    // Thousands of past events are ready at once, and the protocol may run on this thread.
    tokio::task::coop::consume_budget().await;
    let past = reader.past.as_mut().and_then(|past| past.events.next());
    let body = match &past {
        Some((age, event)) => match &**event {
            Event::Node(item) => stream_body(item.clone()),
            Event::Service(change) => StreamBody::Service(Box::new(change.with_age(*age))),
        },
        None => reader.next().await?,
    };
    let body = body.shown_to(reader.grant);
    if let StreamBody::Missed(MissedBody { missed, .. }) = &body {
        reader.admin.reader_events_dropped.fetch_add(*missed, Relaxed);
    }
    // This cannot fail: `serde_json` rejects only maps whose keys are not text.
    let event = sse::Event::default().json_data(body).unwrap_or_default();
    let event = if past.is_some() { event } else { event.id(reader.id()) };
    Some((event, reader))
}

/// Converts an event to its JSON body.
fn stream_body(item: EventItem) -> StreamBody {
    match item {
        EventItem::Event(event) => StreamBody::Event(Box::new(event_body(event))),
        EventItem::User(event) => StreamBody::User(user_event_body("user", event)),
        EventItem::Query(event) => StreamBody::User(user_event_body("query", event)),
        EventItem::Missed(missed) => {
            StreamBody::Missed(MissedBody { kind: "missed".to_owned(), missed })
        }
        // A kind that this API cannot express counts as missed.
        _ => StreamBody::Missed(MissedBody { kind: "missed".to_owned(), missed: 1 }),
    }
}

fn user_event_body(kind: &str, event: UserEvent) -> UserEventBody {
    UserEventBody {
        kind: kind.to_owned(),
        name: event.name,
        payload: PayloadBody::new(event.payload),
        payload_left_out: false,
        origin: event.origin,
        ltime: event.ltime.to_string(),
        time: rfc3339(event.time),
    }
}

fn event_body(event: MemberEvent) -> EventBody {
    EventBody {
        kind: event.kind.as_str().to_owned(),
        name: event.name,
        address: event.address.to_string(),
        old_address: event.old_address.map(|address| address.to_string()),
        old_state: event.old_state.map(|state| state.to_string()),
        state: event.state.map(|state| state.to_string()),
        incarnation: event.incarnation.to_string(),
        by: event.by,
        reason: event.reason.as_str().to_owned(),
        changed: event.changed,
        time: rfc3339(event.time),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::position_after;

    #[test]
    fn stream_resumes_after_the_last_event_id() {
        let run = 0x1a;
        for (id, position) in [
            ("1a-0", 1),
            ("1a-41", 42),
            ("1b-41", 0),
            ("41", 0),
            ("1a-x", 0),
            ("", 0),
            ("1a-18446744073709551615", u64::MAX),
        ] {
            assert_eq!(position_after(&HeaderValue::from_static(id), run), position, "{id}");
        }
        assert_eq!(position_after(&HeaderValue::from_bytes(b"\xff-1").unwrap(), run), 0);
    }
}
