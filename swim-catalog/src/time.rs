//! Durations as text, such as `500ms` or `10s`.

use std::time::Duration;

use serde::de::Error as _;
use serde::{Deserialize as _, Deserializer, Serializer};

const UNITS: [(&str, u64); 4] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];

/// A time from 10 ms to 24 h, such as `500ms`, `10s` or `1m30s`.
#[cfg(feature = "_schemas")]
#[derive(schemars::JsonSchema)]
#[schemars(rename = "Duration")]
#[allow(dead_code, reason = "only its schema is used")]
pub(crate) struct Text(#[schemars(pattern("^([0-9]{1,12}(ms|s|m|h))+$"))] String);

/// Parses numbers with units. Consul's clients send several, as in `1m30s`.
pub(crate) fn parse(mut text: &str) -> Option<Duration> {
    let mut millis = None;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(|it: char| !it.is_ascii_digit())?);
        let (unit, factor) = UNITS.iter().find(|(unit, _)| rest.starts_with(unit))?;
        let part = number.parse::<u64>().ok()?.checked_mul(*factor)?;
        (millis, text) = (Some(part.checked_add(millis.unwrap_or(0))?), &rest[unit.len()..]);
    }
    millis.map(Duration::from_millis)
}

pub(crate) fn serialize<S: Serializer>(time: &Option<Duration>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(&format_args!("{}ms", time.unwrap_or_default().as_millis()))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<Duration>, D::Error> {
    let time = String::deserialize(from).ok().and_then(|text| parse(&text));
    time.map(Some).ok_or_else(|| D::Error::custom("expected a time such as \"500ms\" or \"10s\""))
}
