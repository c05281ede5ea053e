//! Serial numbers, and the notations in which tools print them.
//!
//! | tool | notation |
//! |---|---|
//! | OpenSSL | `serial=3F9A`, `3f:9a`, `16282 (0x3f9a)` |
//! | Windows | `3f 9a`, often after an invisible character |
//! | Vault | `3f:9a`, `3f-9a` |
//! | step | `16282`, `16282 (0x3f9a)` |

use std::fmt;

use x509_parser::num_bigint::BigUint;

use super::names::is_pattern;

/// Bytes from which a serial number is random, so that no two authorities issue the same one.
const UNIQUE_BYTES: usize = 7;
/// Bytes of a SHA-256 fingerprint. A serial number has at most 20.
const FINGERPRINT_BYTES: usize = 32;
/// Characters from which a text of nearly only hexadecimal digits is no name.
const LONG: usize = 20;

/// A serial number without leading zero bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Serial(Box<[u8]>);

impl Serial {
    pub(super) fn from_bytes(bytes: &[u8]) -> Self {
        Self(bytes.iter().copied().skip_while(|byte| *byte == 0).collect())
    }

    fn from_digits(digits: &str, radix: u32) -> Option<Self> {
        let is_number = digits.chars().all(|digit| digit.is_digit(radix));
        let number = BigUint::parse_bytes(digits.as_bytes(), radix).filter(|_| is_number)?;
        Some(Self::from_bytes(&number.to_bytes_be()))
    }

    pub(super) fn is_unique(&self) -> bool {
        self.0.len() >= UNIQUE_BYTES
    }
}

impl fmt::Display for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{:02x}", BigUint::from_bytes_be(&self.0))
    }
}

/// What an entry of the list of revoked certificates stands for. `db` is both a name and a number.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    /// In lower case.
    pub(super) name: Option<String>,
    pub(super) serials: Vec<Serial>,
    /// Set if the entry may not revoke what was meant.
    pub(super) error: Option<String>,
}

impl Entry {
    pub(super) fn read(text: &str) -> Self {
        let is_visible = |it: &char| !matches!(it, '\u{200e}' | '\u{200f}' | '\u{feff}');
        let text = text.chars().filter(is_visible).collect::<String>().trim().to_ascii_lowercase();
        let prefixes = ["serial=", "serial number:", "serial:"];
        let number = prefixes.iter().find_map(|prefix| text.strip_prefix(prefix));
        // OpenSSL's `serial=` is always hexadecimal.
        let is_hex = text.starts_with(prefixes[0]);
        let number = number.unwrap_or(&text).trim();
        let serials = if number.len() > 256 { Vec::new() } else { readings(number, is_hex) };
        let error = match &serials[..] {
            [] if text.is_empty() || is_name(&text) => None,
            [] => Some("is neither a DNS name, a URI nor a serial number".to_owned()),
            [serial] if serial.0.len() >= FINGERPRINT_BYTES => {
                Some("is too long for a serial number; is it a fingerprint?".to_owned())
            }
            // A wrong reading of a long number matches no certificate.
            [hex, decimal] if !decimal.is_unique() => Some(format!(
                "is ambiguous: write {hex} if it is hexadecimal, or {decimal} if it is decimal"
            )),
            _ => None,
        };
        // A DNS name may be written with the dot of the root.
        let text = if text.contains("://") { text } else { text.trim_end_matches('.').to_owned() };
        Self { name: Some(text).filter(|text| !text.is_empty()), serials, error }
    }
}

/// Returns the numbers that a text can stand for: the hexadecimal one first.
fn readings(text: &str, is_hex: bool) -> Vec<Serial> {
    if let Some((decimal, hex)) = text.strip_suffix(')').and_then(|it| it.split_once("(0x")) {
        let hex = Serial::from_digits(hex, 16);
        return hex
            .filter(|it| Serial::from_digits(decimal.trim(), 10).as_ref() == Some(it))
            .into_iter()
            .collect();
    }
    let groups: Vec<&str> = text.split([':', '-', ' ', '\u{a0}']).collect();
    let digits = match groups[..] {
        [digits] => digits.strip_prefix("0x").unwrap_or(digits).to_owned(),
        _ if !text.contains('-') || groups.iter().all(|group| group.len() == 2) => groups.concat(),
        _ => return Vec::new(),
    };
    let hex = Serial::from_digits(&digits, 16);
    let may_be_decimal = !is_hex && digits == text && !text.starts_with('0');
    let decimal =
        Serial::from_digits(text, 10).filter(|it| may_be_decimal && Some(it) != hex.as_ref());
    hex.into_iter().chain(decimal).collect()
}

/// Returns false for a serial number with a typing error, too.
fn is_name(text: &str) -> bool {
    if text.contains("://") {
        return is_pattern(text);
    }
    let labels = text.strip_prefix("*.").unwrap_or(text);
    let is_dns = labels.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    let has_groups = text.contains('-') && text.split('-').any(|group| group.len() > 2);
    let others = text.chars().filter(|it| !it.is_ascii_hexdigit() && *it != '-').count();
    let is_nearly_hex = text.len() >= LONG && others <= 2 && !has_groups && !text.contains('.');
    is_dns && !text.starts_with("0x") && !is_nearly_hex
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_notations_give_the_same_number() {
        let serial = Serial::from_bytes(&[0, 0x8f, 0x9a, 0x0b, 0x1c, 0x2d, 0x3e, 0x4f, 0x50]);
        for text in [
            "8f9a0b1c2d3e4f50",
            "serial=8F9A0B1C2D3E4F50",
            "00:8f:9a:0b:1c:2d:3e:4f:50",
            "8f-9a-0b-1c-2d-3e-4f-50",
            "\u{200e}00 8f 9a 0b 1c 2d 3e 4f 50 ",
            "0x8F9A0B1C2D3E4F50",
            "@",
            "Serial Number: @ (0x8f9a0b1c2d3e4f50)",
        ] {
            let entry = Entry::read(&text.replace('@', &0x8f9a_0b1c_2d3e_4f50_u64.to_string()));
            assert!(entry.serials.contains(&serial) && entry.error.is_none(), "{entry:?}");
        }
    }

    #[test]
    fn doubtful_entries_are_errors() {
        for (text, error) in [
            ("1000", "write 0x1000 if it is hexadecimal, or 0x3e8 if"),
            ("3f:9a:zz", "neither"),
            ("0x3g", "neither"),
            ("17 (0x12)", "neither"),
            ("3f9a0b1c2d3e4f5061728394a5b6c7dO", "neither"),
            ("3f-9a-0b-1c-2d-3e-4f-5", "neither"),
            ("CN=web-1", "neither"),
            (&"ab".repeat(32), "fingerprint"),
        ] {
            assert!(Entry::read(text).error.is_some_and(|it| it.contains(error)), "{text}");
        }
    }

    #[test]
    fn names_and_clear_numbers_are_no_errors() {
        let names = ["db", "web-1", "i-0abc123def4567890abc", "*.a.b", "spiffe://a/b"];
        for text in names.into_iter().chain(["7", "01", "0x1000", "serial=1000", "10:00"]) {
            let entry = Entry::read(text);
            assert!(entry.error.is_none() && entry.serials.len() <= 1, "{entry:?}");
        }
    }
}
