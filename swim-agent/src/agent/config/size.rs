//! Sizes in bytes, such as `65536` or `"64KiB"`, as flags and in the file.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use swim_cluster::kv::Limits;

const UNITS: [(&str, usize); 4] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];
const EXPECTED: &str = "expected a number of bytes above 0, or a size such as 512KiB or 64MiB";

pub(crate) fn parse(text: &str) -> Result<usize, String> {
    let unit = UNITS.iter().find_map(|(name, bytes)| Some((text.strip_suffix(name)?, *bytes)));
    let (number, factor) = unit.unwrap_or((text, 1));
    let bytes = number.trim().parse::<usize>().ok().and_then(|number| number.checked_mul(factor));
    bytes.filter(|bytes| *bytes > 0).ok_or_else(|| EXPECTED.to_owned())
}

/// Parses the limit for the keys and values of one member.
pub(crate) fn member_limit(text: &str) -> Result<usize, String> {
    match parse(text)? {
        bytes @ ..=Limits::MAX_MEMBER => Ok(bytes),
        _ => Err(format!("expected at most {}MiB", Limits::MAX_MEMBER >> 20)),
    }
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a number of bytes, or a size such as \"64MiB\"")]
enum Written {
    Number(u64),
    Text(String),
}

fn text<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    Ok(match Written::deserialize(from)? {
        Written::Number(number) => number.to_string(),
        Written::Text(text) => text,
    })
}

pub(crate) fn key<'de, D: Deserializer<'de>>(from: D) -> Result<Option<usize>, D::Error> {
    parse(&text(from)?).map(Some).map_err(D::Error::custom)
}

pub(crate) fn member_limit_key<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<usize>, D::Error> {
    member_limit(&text(from)?).map(Some).map_err(D::Error::custom)
}
