//! The latest changes of the health of instances, for `GET /v1/events` and the archive.
//!
//! They have a buffer of their own, so that many of them displace no event of a member.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::EventStream;
use swim_util::right::Grant;
use tokio::sync::watch;

use crate::time::millis;

/// An instance of a service is new, has another status or reason of maintenance, or is gone.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceEvent")]
pub struct ServiceEventBody {
    /// `service`.
    #[serde(rename = "type")]
    #[schemars(extend("enum" = ["service"]))]
    pub kind: String,
    pub service: String,
    pub id: String,
    pub member: String,
    /// `null` for a new instance.
    pub old_status: Option<String>,
    /// The status of the instance, or `gone` if it was removed or its member has left.
    pub status: String,
    /// Why the instance is not passing, if known.
    pub reason: Option<String>,
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// Milliseconds since `time`.
    pub age_ms: u64,
}

impl ServiceEventBody {
    pub(crate) fn with_age(&self, age: Duration) -> Self {
        Self { age_ms: millis(age), ..self.clone() }
    }

    pub(crate) fn shown_to(mut self, grant: Grant) -> Self {
        self.reason = self.reason.map(|it| grant.shown_reason(&self.status, &it).to_owned());
        self
    }
}

/// The stored events, the oldest first.
#[derive(Default)]
struct Buffer {
    /// The position of the oldest one, counted from 0 since the start.
    first: u64,
    events: VecDeque<(SystemTime, ServiceEventBody)>,
}

/// A handle to the buffer. It stays empty without a catalog.
#[derive(Clone, Default)]
pub(crate) struct ServiceEvents(watch::Sender<Buffer>);

impl ServiceEvents {
    /// Returns a reader that begins with the last `backlog` events.
    pub(crate) fn with_backlog(&self, backlog: usize) -> ServiceReader {
        let buffer = self.0.borrow();
        let position = buffer.first + buffer.events.len().saturating_sub(backlog) as u64;
        ServiceReader { buffer: self.0.subscribe(), position }
    }

    /// Returns a reader that begins at a position, or at the end if that is earlier.
    pub(crate) fn at(&self, position: u64) -> ServiceReader {
        let end = self.with_backlog(0);
        ServiceReader { position: position.min(end.position), ..end }
    }

    #[cfg_attr(not(feature = "catalog"), allow(dead_code, reason = "nothing has events"))]
    fn push(&self, time: SystemTime, event: ServiceEventBody) {
        self.0.send_modify(|buffer| {
            if buffer.events.len() == EventStream::KEPT {
                buffer.events.pop_front();
                buffer.first += 1;
            }
            buffer.events.push_back((time, event));
        });
    }

    /// Records the changes of a catalog until it ends.
    #[cfg(feature = "catalog")]
    pub(crate) async fn record(self, node: swim_cluster::Node, catalog: swim_catalog::Catalog) {
        use swim_catalog::InfoChange;
        use swim_cluster::MemberState;
        use swim_util::right::MEMBER_IS_DEAD;

        let mut watch = catalog.watch().without_join();
        loop {
            // The readers must keep up, and so must the protocol on this thread.
            tokio::task::yield_now().await;
            let change = watch.next_status().await;
            let Some(InfoChange { instance, is_gone, old_status, .. }) = change else { return };
            let is_dead = || {
                let members = node.members();
                let member = members.views().get_any(&instance.member);
                member.is_some_and(|it| it.state() == MemberState::Dead)
            };
            let (status, reason) = match old_status {
                _ if is_gone && is_dead() => ("critical", Some(MEMBER_IS_DEAD.to_owned())),
                _ if is_gone => ("gone", None),
                // A member with many reasons publishes only some.
                Some(old) if old == instance.status && instance.reason.is_none() => continue,
                _ => (instance.status.as_str(), instance.reason),
            };
            let time = SystemTime::now();
            let event = ServiceEventBody {
                kind: "service".to_owned(),
                service: instance.service,
                id: instance.id,
                member: instance.member,
                old_status: old_status.map(|status| status.to_string()),
                status: status.to_owned(),
                reason,
                time: crate::time::rfc3339(time),
                age_ms: 0,
            };
            self.push(time, event);
        }
    }
}

/// Reads the events from a position.
pub(crate) struct ServiceReader {
    buffer: watch::Receiver<Buffer>,
    /// The position of the next event.
    pub(crate) position: u64,
}

impl ServiceReader {
    /// Returns the next event if it is not later than `until`. An error is the number of events
    /// that the reader has missed.
    pub(crate) fn try_next(
        &mut self,
        until: Option<SystemTime>,
    ) -> Option<Result<ServiceEventBody, u64>> {
        let buffer = self.buffer.borrow();
        if self.position < buffer.first {
            let missed = buffer.first - self.position;
            self.position = buffer.first;
            return Some(Err(missed));
        }
        let stored = buffer.events.get((self.position - buffer.first) as usize)?;
        if until.is_some_and(|until| stored.0 > until) {
            return None;
        }
        self.position += 1;
        Some(Ok(stored.1.with_age(stored.0.elapsed().unwrap_or_default())))
    }

    /// Returns the number of events that wait for this reader.
    pub(crate) fn waiting(&self) -> u64 {
        let buffer = self.buffer.borrow();
        buffer.first + buffer.events.len() as u64 - self.position
    }

    /// Returns when there may be a new event.
    pub(crate) async fn changed(&mut self) {
        if self.buffer.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_reader_gets_the_number_of_missed_events() {
        let event = r#"{"type":"service","service":"web","id":"web","member":"b","old_status":null,
            "status":"passing","reason":null,"time":"T","age_ms":0}"#;
        let (events, now) = (ServiceEvents::default(), SystemTime::now());
        let mut reader = events.at(u64::MAX);
        for _ in 0..EventStream::KEPT + 3 {
            events.push(now, serde_json::from_str(event).unwrap());
        }
        assert_eq!(reader.try_next(None), Some(Err(3)));
        assert_eq!(reader.try_next(Some(now - Duration::from_secs(1))), None);
        assert!(matches!(reader.try_next(Some(now)), Some(Ok(_))));
        assert_eq!((reader.waiting(), events.with_backlog(2).waiting()), (511, 2));
    }
}
