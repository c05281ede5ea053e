//! Durations as Go writes them, such as `1.5s` or `1h0m0s`.

use std::time::Duration;

/// Units with their nanoseconds. Go takes two different letters for micro.
const UNITS: [(&str, f64); 8] = [
    ("ns", 1.0),
    ("us", 1e3),
    ("\u{b5}s", 1e3),
    ("\u{3bc}s", 1e3),
    ("ms", 1e6),
    ("s", 1e9),
    ("m", 60e9),
    ("h", 3_600e9),
];

/// Returns `None` unless the text is a duration that is not negative.
pub(super) fn parse(text: &str) -> Option<Duration> {
    let is_digit = |it: char| it.is_ascii_digit() || it == '.';
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    let mut nanoseconds = 0.0;
    loop {
        let (number, after) = rest.split_at(rest.find(|it| !is_digit(it))?);
        let (unit, after) = after.split_at(after.find(is_digit).unwrap_or(after.len()));
        let (_, factor) = UNITS.iter().find(|(name, _)| *name == unit)?;
        nanoseconds += number.parse::<f64>().ok()? * factor;
        if after.is_empty() {
            return Some(Duration::from_nanos(nanoseconds.round() as u64));
        }
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_of_go_are_read() {
        let whole = [("0", 0), ("+2s", 2_000), ("1h0m0s", 3_600_000), ("3000µs", 3)];
        let fractions = [("1.5s", 1_500), (".1s", 100), ("0.5m1.s", 31_000)];
        for (text, millis) in whole.into_iter().chain(fractions) {
            assert_eq!(parse(text), Some(Duration::from_millis(millis)), "{text}");
        }
        assert_eq!(parse(&format!("{}h", "9".repeat(400))), Some(Duration::from_nanos(u64::MAX)));
        for text in ["", "5", "s", ".s", "-1s", "1d", "1.2.3s", "1s ", "1e3s", "1m30"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
