//! `GET /v1/series`: member counts and traffic of the last minutes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::Node;
use swim_cluster::diagnostics::{Info, StateCounts};
use tokio::time::{self, MissedTickBehavior};

use crate::Shared;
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
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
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
    query: Result<Query<SeriesQuery>, QueryRejection>,
) -> Result<Json<SeriesBody>, ApiError> {
    let Query(SeriesQuery { last }) = query?;
    let last = last.map_or(MAX_SAMPLES, usize::from);
    if !(1..=MAX_SAMPLES).contains(&last) {
        return Err(ApiError::bad_request(format!(
            "last: expected 1 to {MAX_SAMPLES}, not {last}"
        )));
    }
    let samples = admin.series.last(last);
    let samples = samples.iter().map(body).collect();
    Ok(Json(SeriesBody { interval_ms: millis(INTERVAL), samples }))
}

/// The latest samples, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Series(Mutex<VecDeque<Sample>>);

impl Series {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Sample>> {
        // No code panics while it holds the lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, sample: Sample) {
        let mut samples = self.lock();
        if samples.len() == MAX_SAMPLES {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    fn last(&self, count: usize) -> Vec<Sample> {
        let samples = self.lock();
        let older = samples.len().saturating_sub(count);
        samples.range(older..).copied().collect()
    }
}

/// Member counts, and rates per second since the previous sample.
#[derive(Debug, Clone, Copy)]
struct Sample {
    time: SystemTime,
    counts: StateCounts,
    rates: [f32; TOTALS],
}

/// Number of counters in [`totals`].
const TOTALS: usize = 6;

/// Returns the counters in the order in which [`body`] reads their rates.
fn totals(info: &Info) -> [u64; TOTALS] {
    let counters = &info.counters;
    [
        info.stats.messages_sent,
        info.stats.messages_received,
        counters.datagrams_sent,
        counters.datagrams_received,
        counters.datagram_bytes_sent + counters.stream_bytes_sent,
        counters.datagram_bytes_received + counters.stream_bytes_received,
    ]
}

impl Sample {
    fn new(before: &Info, now: &Info) -> Self {
        let seconds = now.uptime.saturating_sub(before.uptime).as_secs_f64().max(0.001);
        let totals_before = totals(before);
        let mut rates = [0.0; TOTALS];
        for (index, total) in totals(now).into_iter().enumerate() {
            let increase = total.saturating_sub(totals_before[index]);
            rates[index] = (increase as f64 / seconds) as f32;
        }
        Self { time: SystemTime::now(), counts: now.counts, rates }
    }
}

/// Records samples until the node stops.
pub(crate) async fn record_samples(node: Node, series: Arc<Series>) {
    let mut ticks = time::interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut before: Option<Info> = None;
    loop {
        ticks.tick().await;
        let Ok(info) = node.info().await else { return };
        if let Some(before) = before {
            series.push(Sample::new(&before, &info));
        }
        before = Some(info);
    }
}

fn body(sample: &Sample) -> SampleBody {
    let StateCounts { alive, suspect, dead, left, .. } = sample.counts;
    let [
        messages_sent,
        messages_received,
        datagrams_sent,
        datagrams_received,
        bytes_sent,
        bytes_received,
    ] = sample.rates;
    SampleBody {
        time: rfc3339(sample.time),
        alive,
        suspect,
        dead,
        left,
        messages_sent,
        messages_received,
        datagrams_sent,
        datagrams_received,
        bytes_sent,
        bytes_received,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(second: u64) -> Sample {
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        Sample { time, counts: StateCounts::default(), rates: [0.0; TOTALS] }
    }

    #[test]
    fn last_samples_are_kept_in_order() {
        let series = Series::default();
        (0..300).for_each(|second| series.push(sample(second)));
        let all = series.last(MAX_SAMPLES);
        assert_eq!(all.len(), MAX_SAMPLES);
        assert_eq!((all[0].time, all[MAX_SAMPLES - 1].time), (sample(180).time, sample(299).time));
        assert_eq!(series.last(2)[0].time, sample(298).time);
    }
}
