//! Durations as text, such as `500ms` or `10s`.

use std::time::Duration;

use serde::de::Error as _;
use serde::{Deserialize as _, Deserializer, Serializer};
use swim_util::duration;

/// A time of at least 10 ms, such as `500ms`, `10s` or `1m30s`.
#[cfg(feature = "_schemas")]
#[derive(schemars::JsonSchema)]
#[schemars(rename = "Duration")]
#[allow(dead_code, reason = "only its schema is used")]
pub(crate) struct Text(#[schemars(pattern("^([0-9]{1,12}(ms|s|m|h))+$"))] String);

/// Writes milliseconds, which all releases read.
pub(crate) fn serialize<S: Serializer>(time: &Option<Duration>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(&format_args!("{}ms", time.unwrap_or_default().as_millis()))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(from).unwrap_or_default();
    let expected = "expected a time such as \"500ms\" or \"10s\"";
    let error = |_| D::Error::custom(format_args!("{expected}{}", duration::hint(&text)));
    duration::parse(&text).map(Some).map_err(error)
}
