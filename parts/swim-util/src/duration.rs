//! The grammar of durations in flags, files and requests.

use std::time::Duration;

/// Units with their milliseconds. `ms` must be tried before `m`.
const UNITS: [(&str, u64); 4] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];

/// Parses one or more whole numbers with units, as in `500ms` or `1m30s`.
///
/// The caller checks the bounds. The result is at most `u64::MAX` milliseconds.
///
/// # Errors
/// A message with examples. It does not repeat the text.
pub fn parse(text: &str) -> Result<Duration, String> {
    let expected = || format!("expected a time such as 500ms, 5s, 2m or 1h{}", hint(text));
    parse_millis(text).map(Duration::from_millis).ok_or_else(expected)
}

/// Returns the end of an error that says what is wrong with a time. It is empty for a valid time,
/// and for a text that does not begin with a number.
pub fn hint(text: &str) -> String {
    let digits = text.find(|it: char| !it.is_ascii_digit()).unwrap_or(text.len());
    let Ok(number) = text[..digits].parse::<u32>() else { return String::new() };
    let hours =
        |each: u64| format!("; the largest unit is h, so write {}h", each * u64::from(number));
    match text[digits..].trim().to_lowercase().as_str() {
        _ if parse_millis(text).is_some() => String::new(),
        "d" | "day" | "days" => hours(24),
        "w" | "week" | "weeks" => hours(7 * 24),
        "" => "; the unit is missing".to_owned(),
        rest if rest.contains(['d', 'w']) && !rest.contains("second") => {
            "; the largest unit is h, and a day has 24h".to_owned()
        }
        rest if rest.starts_with(['.', ',']) => "; take whole numbers, as in 1s500ms".to_owned(),
        _ => "; the units are ms, s, m and h, in lower case and without a space".to_owned(),
    }
}

fn parse_millis(mut text: &str) -> Option<u64> {
    let mut sum = 0_u64;
    loop {
        let (number, rest) = text.split_at(text.find(|it: char| !it.is_ascii_digit())?);
        let (unit, factor) = UNITS.iter().find(|(unit, _)| rest.starts_with(unit))?;
        sum = sum.saturating_add(number.parse::<u64>().ok()?.saturating_mul(*factor));
        text = &rest[unit.len()..];
        if text.is_empty() {
            return Some(sum);
        }
    }
}

/// Formats whole milliseconds as [`parse`] reads them, as in `1m30s`.
pub fn format(duration: Duration) -> String {
    let (mut text, mut rest) = (String::new(), duration.as_millis());
    for (unit, factor) in UNITS.iter().rev() {
        let factor = u128::from(*factor);
        if rest >= factor {
            text += &format!("{}{unit}", rest / factor);
            rest %= factor;
        }
    }
    if text.is_empty() { "0s".to_owned() } else { text }
}

/// Parses the time limit of a query or a handler, 1 ms to 1 h.
pub fn parse_timeout(text: &str) -> Result<Duration, String> {
    let duration = parse(text)?;
    match duration.as_millis() {
        1..=3_600_000 => Ok(duration),
        _ => Err("a timeout is 1ms to 1h".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatted_time_is_parsed_again() {
        for text in ["0s", "300ms", "2m", "1m30s", "26h5s1ms"] {
            assert_eq!(format(parse(text).unwrap()), text);
        }
    }

    #[test]
    fn numbers_with_units_add_up() {
        let single = [("0s", 0), ("500ms", 500), ("05s", 5_000), ("2m", 120_000)];
        let several = [("1m30s", 90_000), ("1h0m1ms", 3_600_001), ("1s1m1s", 62_000)];
        for (text, millis) in single.into_iter().chain(several) {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn huge_times_do_not_wrap() {
        for text in [format!("{}h", u64::MAX), format!("{}ms1s", u64::MAX)] {
            assert_eq!(parse(&text), Ok(Duration::from_millis(u64::MAX)), "{text}");
        }
    }

    #[test]
    fn other_texts_are_rejected() {
        let numbers = ["", "s", "-1s", "+1s", "1.5s", "５s", "99999999999999999999s"];
        let units = ["5", "1m30", "1d", "1S", "1sec", "1µs", "1 s", " 1s", "1s ", "1m 30s"];
        for text in numbers.into_iter().chain(units) {
            assert!(parse(text).unwrap_err().starts_with("expected a time"), "{text}");
        }
    }

    #[test]
    fn error_names_the_mistake() {
        for (text, hint) in [
            ("7d", "write 168h"),
            ("2 weeks", "write 336h"),
            ("7D", "write 168h"),
            ("1d12h", "a day has 24h"),
            ("30", "unit is missing"),
            ("1.5s", "whole numbers, as in 1s500ms"),
            ("5 min", "without a space"),
            ("soon", "2m or 1h"),
        ] {
            assert!(parse(text).unwrap_err().ends_with(hint), "{text}");
        }
    }

    #[test]
    fn timeouts_have_bounds() {
        assert_eq!(parse_timeout("60m"), Ok(Duration::from_secs(3_600)));
        for wrong in ["0s", "61m", "2h", "99999999999999999999s"] {
            assert!(parse_timeout(wrong).is_err(), "{wrong}");
        }
    }
}
