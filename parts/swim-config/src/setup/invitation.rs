//! The line that carries a cluster's name, keys and seeds to a new host.
//!
//! It is `swim-invitation:1:DATA.SUM`: JSON in Base64 for URLs, and the CRC-32 of those digits. No
//! shell or YAML needs quotes for it. No error quotes a part of it, because it contains the keys.

use std::ffi::OsStr;
use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use swim_cluster::internal::{InstallOrder, KeyHistory};
use swim_cluster::keys::{KeyId, Keyring, Keys, Zeroizing};

use crate::settings::values;

const MARKER: &str = "swim-invitation:";
const VERSION: &str = "1:";
const SUM_DIGITS: usize = 8;
/// Size limit of an invitation with the text around it, in bytes.
pub(super) const MAX_LEN: usize = 1 << 20;
/// Number of former keys that an invitation names. Each makes the line 15 bytes longer.
const MAX_FORMER_KEYS: usize = 128;

const CUT_OFF: &str = "the invitation is cut off: copy the whole line that `swim invite` prints";
const DAMAGED: &str = "the invitation is damaged: copy the line that `swim invite` prints again";

pub(super) struct Invitation {
    pub(super) cluster: String,
    pub(super) keys: Keyring,
    pub(super) seeds: Vec<String>,
    /// The keys that the inviter has replaced, the oldest first. Empty in invitations of 0.12.0.
    pub(super) former_keys: Vec<KeyId>,
    /// Those of `keys` that were installed after the primary one, the oldest first.
    pub(super) next_keys: Vec<KeyId>,
}

/// Later releases may add fields, which this one ignores.
#[derive(Serialize, Deserialize)]
struct Data<'a> {
    cluster: String,
    /// The primary key is first.
    #[serde(borrow)]
    keys: Vec<&'a str>,
    seeds: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    former_keys: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    next_keys: Vec<String>,
}

/// The start of the data, `{"cluster":"`. A double click selects an invitation from there on.
const FIRST_DIGITS: &str = "eyJjbHVzdGVyIjoi";

/// Returns whether an argument has an invitation, and not only the word.
pub fn is_in(argument: &OsStr) -> bool {
    let text = argument.to_string_lossy();
    text.split_once(MARKER).is_some_and(|(_, rest)| rest.starts_with(VERSION))
        || text.contains(FIRST_DIGITS)
}

impl Invitation {
    /// Returns the invitation of a host with these keys.
    ///
    /// # Errors
    /// The history of the keys exists, and cannot be read.
    pub(super) fn new(cluster: String, keys: &Keys, seeds: Vec<String>) -> io::Result<Self> {
        let history = keys.file().map(KeyHistory::read).transpose()?.unwrap_or_default();
        let ring = keys.ring().clone();
        // The latest key is not replaced yet: a newer one in the keyring may be a mistake.
        let is_former = |id: &KeyId| *id != ring.primary().id() && Some(*id) != history.latest();
        let mut former_keys =
            Vec::from_iter(history.to_text().lines().flat_map(str::parse).filter(is_former));
        former_keys.drain(..former_keys.len().saturating_sub(MAX_FORMER_KEYS));
        let next_keys = keys.file().map(InstallOrder::read).unwrap_or_default().next_keys(&ring);
        Ok(Self { cluster, keys: ring, seeds, former_keys, next_keys })
    }

    pub(super) fn to_line(&self) -> Zeroizing<String> {
        let keys = Vec::from_iter(self.keys.keys().map(|key| key.to_text()));
        let data = Data {
            cluster: self.cluster.clone(),
            keys: keys.iter().map(|key| key.as_str()).collect(),
            seeds: self.seeds.clone(),
            former_keys: self.former_keys.iter().map(KeyId::to_string).collect(),
            next_keys: self.next_keys.iter().map(KeyId::to_string).collect(),
        };
        let json = Zeroizing::new(serde_json::to_vec(&data).expect("texts are valid JSON"));
        let digits = Zeroizing::new(URL_SAFE_NO_PAD.encode(&*json));
        Zeroizing::new(format!("{MARKER}{VERSION}{}.{}", *digits, checksum(&digits)))
    }

    /// Finds the invitation in a text, which may also have the greeting of a remote shell.
    pub(super) fn parse(input: &[u8]) -> Result<Self, &'static str> {
        // This drops spaces, line breaks, a byte order mark, and the zeros of PowerShell's UTF-16.
        let visible = input.iter().filter(|it| it.is_ascii_graphic()).map(|it| char::from(*it));
        let mut text = Zeroizing::new(String::with_capacity(input.len()));
        text.extend(visible);
        let line = match *Vec::from_iter(text.split(MARKER)) {
            [""] => return Err("the invitation is empty: has `swim invite` failed?"),
            [part] if MARKER.starts_with(part) || ends_with_checksum(part) => return Err(CUT_OFF),
            [_] => return Err("this is no invitation: run `swim invite` on a member to get one"),
            [_, line] => line,
            _ => return Err("the input has several invitations: give only one"),
        };
        let (line, rest) = line.split_once('.').ok_or(CUT_OFF)?;
        let digits = line.strip_prefix(VERSION);
        let digits = digits.ok_or("the invitation has an unknown format: upgrade this host")?;
        if rest.get(..SUM_DIGITS).ok_or(CUT_OFF)? != checksum(digits) {
            return Err(DAMAGED);
        }
        Self::decode(digits).ok_or(DAMAGED)
    }

    fn decode(digits: &str) -> Option<Self> {
        let json = Zeroizing::new(URL_SAFE_NO_PAD.decode(digits).ok()?);
        let Data { cluster, keys, seeds, former_keys, next_keys } =
            serde_json::from_slice(&json).ok()?;
        let seeds = seeds.iter().map(|seed| swim_admin::address::seed(seed).ok());
        Some(Self {
            cluster: values::cluster(&cluster).ok()?,
            keys: Keyring::parse(Zeroizing::new(keys.join("\n")).as_bytes()).ok()?,
            seeds: seeds.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())?,
            former_keys: parse_ids(&former_keys)?,
            next_keys: parse_ids(&next_keys)?,
        })
    }
}

fn parse_ids(ids: &[String]) -> Option<Vec<KeyId>> {
    ids.iter().map(|id| id.parse().ok()).collect()
}

fn checksum(digits: &str) -> String {
    format!("{:0SUM_DIGITS$x}", crc32fast::hash(digits.as_bytes()))
}

fn ends_with_checksum(text: &str) -> bool {
    let sum = text.rsplit_once('.').map_or("", |(_, sum)| sum);
    sum.len() == SUM_DIGITS && sum.bytes().all(|it| it.is_ascii_hexdigit())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const KEYS: &str = "chacha20-poly1305:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n\
                        aes-256-gcm://79/Pv6+fj39vX08/Lx8O/u7ezr6uno5+bl5OPi4eA=";
    /// Provisioning tools store invitations, so later releases must read this one.
    pub(in crate::setup) const LINE: &str = "\
        swim-invitation:1:eyJjbHVzdGVyIjoicHLDvGZ1bmcgXCIxXCIiLCJrZXlzIjpbImNoYWNoYTIwLXBvbHkxMz\
        A1OkFBRUNBd1FGQmdjSUNRb0xEQTBPRHhBUkVoTVVGUllYR0JrYUd4d2RIaDg9IiwiYWVzLTI1Ni1nY206Ly83OS\
        9QdjYrZmozOXZYMDgvTHg4Ty91N2V6cjZ1bm81K2JsNU9QaTRlQT0iXSwic2VlZHMiOlsiW2ZkMDA6OjFdOjc5ND\
        YiLCJzcnY6c3dpbS5leGFtcGxlIl19.564579da";

    fn error(input: impl AsRef<[u8]>) -> &'static str {
        Invitation::parse(input.as_ref()).map(drop).unwrap_err()
    }

    #[test]
    fn format_stays_the_same() {
        let invitation = Invitation {
            cluster: "prüfung \"1\"".to_owned(),
            keys: Keyring::parse(KEYS.as_bytes()).unwrap(),
            seeds: vec!["[fd00::1]:7946".to_owned(), "srv:swim.example".to_owned()],
            former_keys: Vec::new(),
            next_keys: Vec::new(),
        };
        assert_eq!(*invitation.to_line(), LINE);
    }

    #[test]
    fn text_around_the_line_does_no_harm() {
        let (start, end) = LINE.split_at(80);
        let utf16 = format!("\u{feff}{LINE}\r\n");
        for input in [
            format!(" \t{LINE} \r\n\r\n").into_bytes(),
            format!("\u{feff}{LINE}").into_bytes(),
            format!("Welcome.\n\"{LINE}\"\nConnection closed.\n").into_bytes(),
            format!("{start}\r\n  {end}").into_bytes(),
            utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ] {
            assert_eq!(*Invitation::parse(&input).unwrap().to_line(), LINE);
        }
    }

    #[test]
    fn each_cut_is_reported_as_one() {
        for end in 1..LINE.len() {
            assert_eq!(error(format!("{}\r\n", &LINE[..end])), CUT_OFF, "{end}");
        }
        for start in 1..LINE.len() - SUM_DIGITS {
            assert_eq!(error(&LINE[start..]), CUT_OFF, "{start}");
        }
    }

    #[test]
    fn each_changed_character_is_noticed() {
        for at in 0..LINE.len() {
            let mut line = LINE.as_bytes().to_vec();
            line[at] = if line[at] == b'0' { b'1' } else { b'0' };
            error(line);
        }
    }

    #[test]
    fn other_input_gets_its_own_error() {
        assert!(error("\r\n").contains("empty"));
        assert!(error(KEYS).contains("no invitation"));
        assert!(error(format!("{LINE}\n{LINE}")).contains("several"));
        assert!(error(LINE.replace(":1:", ":2:")).contains("unknown format"));
    }
}
