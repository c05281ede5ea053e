//! Writes the text of `swim.toml`, and finds out who wrote an existing one.

use std::io::{self, ErrorKind};
use std::path::Path;

use serde_json::Value;
use swim_cluster::internal::file;

/// The CRC-32 of `deploy/swim.toml`, in this release and in 0.10.0. An upgrade of the package
/// leaves the older example in place.
const EXAMPLES: [u32; 2] = [0x5c25_c647, 0x1b3c_00c8];
const KEYS: [&str; 5] = ["cluster", "name", "join", "bind", "keyring_file"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Author {
    /// The file is missing, or is the unedited example.
    Nobody,
    /// The file is as `swim init` wrote it.
    Init,
    User,
}

pub(super) fn author(path: &Path) -> io::Result<Author> {
    match file::read(path, 1) {
        Ok(bytes) => Ok(author_of(&bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => {
            Ok(Author::Nobody)
        }
        Err(error) => Err(error),
    }
}

fn author_of(bytes: &[u8]) -> Author {
    let text = String::from_utf8_lossy(bytes);
    if EXAMPLES.contains(&crc32fast::hash(bytes)) {
        Author::Nobody
    } else if text.split_once('\n').is_some_and(|(_, lines)| with_header(lines) == text) {
        Author::Init
    } else {
        Author::User
    }
}

/// Returns the line of a setting whose value is a text or a list of texts.
pub(super) fn line(key: &str, value: impl Into<Value>) -> String {
    // TOML has the escapes of JSON, and needs one more.
    format!("{key} = {}", value.into().to_string().replace('\x7f', r"\u007f"))
}

pub(super) fn key(line: &str) -> &str {
    line.split_once(" = ").map_or("", |(key, _)| key)
}

/// The order is fixed, so that equal settings give an equal file.
pub(super) fn text(lines: &[String]) -> String {
    let mut lines = lines.to_vec();
    lines.sort_by_key(|line| KEYS.iter().position(|it| *it == key(line)));
    with_header(&String::from_iter(lines.iter().map(|line| format!("{line}\n"))))
}

/// The checksum shows whether the lines were edited.
fn with_header(lines: &str) -> String {
    let sum = crc32fast::hash(lines.as_bytes());
    format!("# Written by `swim init` ({sum:08x}), which keeps this file if you edit it.\n{lines}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_edit_is_noticed() {
        let written = text(&[line("cluster", "a")]);
        assert_eq!(author_of(written.as_bytes()), Author::Init);
        for edited in [written.replace("\"a\"", "\"b\""), format!("{written}#\n"), String::new()] {
            assert_eq!(author_of(edited.as_bytes()), Author::User, "{edited}");
        }
    }

    #[test]
    fn any_text_is_valid_toml() {
        let value = "\"'\\\n\x7f\u{1f600}";
        let parsed: Value = toml::from_str(&text(&[line("join", [value])])).unwrap();
        assert_eq!(parsed["join"][0], value);
    }
}
