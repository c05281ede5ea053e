//! `GET /v1/series`: member counts and traffic of the last minutes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use axum::Json;
use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::Node;
use swim_cluster::diagnostics::Info;
use swim_cluster::internal::lock;
use tokio::time::{self, MissedTickBehavior};

use crate::Shared;
use crate::archive::Archive;
use crate::body::Parameters;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::time::{millis, rfc3339};

/// Time between two samples.
const INTERVAL: Duration = Duration::from_secs(5);

/// Number of samples that are kept. They cover ten minutes.
pub const MAX_SAMPLES: usize = 120;

/// The query of `GET /v1/series`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SeriesQuery {
    /// Maximum number of samples. The default is all.
    #[serde(default)]
    #[schemars(range(min = 1, max = MAX_SAMPLES))]
    pub last: Option<u16>,
}

/// Answer to `GET /v1/series`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Series")]
pub struct SeriesBody {
    /// Milliseconds between two samples.
    pub interval_ms: u64,
    /// The oldest first.
    pub samples: Vec<SampleBody>,
}

/// Member counts, and rates per second since the previous sample. Bytes exclude IP headers.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Sample")]
pub struct SampleBody {
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    pub alive: usize,
    pub suspect: usize,
    pub dead: usize,
    pub left: usize,
    pub messages_sent: f32,
    pub messages_received: f32,
    pub datagrams_sent: f32,
    pub datagrams_received: f32,
    /// Bytes in datagrams and streams together.
    pub bytes_sent: f32,
    pub bytes_received: f32,
}

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "getSeries", "Get member counts and traffic of the last ten minutes")
        .query::<SeriesQuery>()
        .json::<SeriesBody>("The latest samples.")
}

/// Responds with the samples of the last ten minutes. The query parameter `last` limits their
/// number.
pub(crate) async fn series(
    State(admin): Shared,
    Parameters(SeriesQuery { last }): Parameters<SeriesQuery>,
) -> Result<Json<SeriesBody>, ApiError> {
    let last = last.map_or(MAX_SAMPLES, usize::from);
    if !(1..=MAX_SAMPLES).contains(&last) {
        return Err(ApiError::bad_request(format!(
            "last: expected 1 to {MAX_SAMPLES}, not {last}"
        )));
    }
    Ok(Json(SeriesBody { interval_ms: millis(INTERVAL), samples: admin.series.last(last) }))
}

/// The latest samples, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Series(Mutex<VecDeque<SampleBody>>);

impl Series {
    fn push(&self, sample: SampleBody) {
        let mut samples = lock(&self.0);
        if samples.len() == MAX_SAMPLES {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    fn last(&self, count: usize) -> Vec<SampleBody> {
        let samples = lock(&self.0);
        let older = samples.len().saturating_sub(count);
        samples.range(older..).cloned().collect()
    }
}

/// Returns the member counts of `now`, and the rates since `before`.
fn sample(before: &Info, now: &Info) -> SampleBody {
    let seconds = now.uptime.saturating_sub(before.uptime).as_secs_f64().max(0.001);
    let rate = |total: fn(&Info) -> u64| {
        (total(now).saturating_sub(total(before)) as f64 / seconds) as f32
    };
    SampleBody {
        time: rfc3339(SystemTime::now()),
        alive: now.counts.alive,
        suspect: now.counts.suspect,
        dead: now.counts.dead,
        left: now.counts.left,
        messages_sent: rate(|it| it.stats.messages_sent),
        messages_received: rate(|it| it.stats.messages_received),
        datagrams_sent: rate(|it| it.counters.datagrams_sent),
        datagrams_received: rate(|it| it.counters.datagrams_received),
        bytes_sent: rate(|it| it.counters.datagram_bytes_sent + it.counters.stream_bytes_sent),
        bytes_received: rate(|it| {
            it.counters.datagram_bytes_received + it.counters.stream_bytes_received
        }),
    }
}

/// Records samples until the node stops. The archive finds its interruptions in them.
pub(crate) async fn record_samples(node: Node, series: Arc<Series>, archive: Arc<Archive>) {
    let mut ticks = time::interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut before: Option<Info> = None;
    loop {
        ticks.tick().await;
        let Ok(info) = node.info().await else { return };
        archive.observe(&node, &info);
        if let Some(before) = before {
            series.push(sample(&before, &info));
        }
        before = Some(info);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(second: u64) -> SampleBody {
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        SampleBody { time: rfc3339(time), ..SampleBody::default() }
    }

    #[test]
    fn last_samples_are_kept_in_order() {
        let series = Series::default();
        (0..300).for_each(|second| series.push(sample(second)));
        let all = series.last(MAX_SAMPLES);
        assert_eq!(all.len(), MAX_SAMPLES);
        assert_eq!(all[0].time, sample(180).time);
        assert_eq!(all[MAX_SAMPLES - 1].time, sample(299).time);
        assert_eq!(series.last(2)[0].time, sample(298).time);
    }
}
