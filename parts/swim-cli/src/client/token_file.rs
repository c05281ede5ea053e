//! Reads the tokens of the HTTP API from their file, which has one on each line.
//!
//! No error quotes the file.

use std::path::Path;

use swim_admin::Token;
use swim_cluster::keys::read_private;
use swim_cluster::utf8_text;
use swim_util::home;

/// Maximum size of a token in bytes. A longer one means that the path names a wrong file.
const MAX_TOKEN: usize = 1024;
/// The same for the whole file.
const MAX_FILE: usize = 16 << 10;
/// Minimum size of a token among several. A stray word or the rest of a wrapped line must not become
/// a token that anybody can guess.
const MIN_TOKEN: usize = 16;

/// Reads the token that commands send, which is the first in the file that a flag names.
pub(crate) fn parse(path: &str) -> Result<Token, String> {
    Ok(read(&home::expand(path)?)?.remove(0))
}

/// Reads one or more tokens.
pub fn read(path: &Path) -> Result<Vec<Token>, String> {
    let tokens = read_optional(path)?;
    if tokens.is_empty() { Err("the file is empty".to_owned()) } else { Ok(tokens) }
}

/// Reads a file that may be empty.
pub fn read_optional(path: &Path) -> Result<Vec<Token>, String> {
    let bytes = read_private(path, MAX_FILE).map_err(|error| error.to_string())?;
    if bytes.len() > MAX_FILE {
        return Err(format!("more than {MAX_FILE} bytes"));
    }
    tokens(utf8_text(&bytes).map_err(|error| error.to_string())?)
}

fn tokens(text: &str) -> Result<Vec<Token>, String> {
    let lines = (1_usize..).zip(text.lines().map(str::trim_ascii));
    let lines = Vec::from_iter(lines.filter(|(_, line)| !line.is_empty()));
    let has_several = lines.len() > 1;
    let token = |(number, line): (usize, &str)| {
        let why = if has_several && line.starts_with('#') {
            "a token file cannot have comments".to_owned()
        } else if line.len() > MAX_TOKEN {
            format!("a token of more than {MAX_TOKEN} bytes")
        } else if !line.bytes().all(|byte| byte.is_ascii_graphic()) {
            "a token is one line of visible ASCII characters without spaces".to_owned()
        } else if has_several && line.len() < MIN_TOKEN {
            format!(
                "each of several tokens needs at least {MIN_TOKEN} characters; is it the end of a wrapped line?"
            )
        } else {
            return Ok(Token::new(line));
        };
        Err(format!("line {number}: {why}"))
    };
    lines.into_iter().map(token).collect()
}

/// Returns the number of the first token that looks like the start of a wrapped one. `xxd` wraps
/// hex after 60 characters, and OpenSSL and `base64` wrap after 64 and 76.
pub fn wrapped_token(tokens: &[Token]) -> Option<usize> {
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_base64 = |text: &str| {
        text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/-_=".contains(&byte))
    };
    let texts = Vec::from_iter(tokens.iter().map(text));
    let is_wrapped = |pair: &[String]| {
        let (first, next) = (&pair[0], &pair[1]);
        let is_whole_line = match is_hex(first) {
            true => first.len() == 60 && is_hex(next),
            false => matches!(first.len(), 64 | 76) && is_base64(first) && !is_hex(next),
        };
        is_whole_line && !first.ends_with('=') && next.len() <= first.len() && is_base64(next)
    };
    texts.windows(2).position(is_wrapped).map(|at| at + 1)
}

/// Returns the secret itself.
pub fn text(token: &Token) -> String {
    token.bearer().split_off("Bearer ".len())
}

#[cfg(test)]
mod tests {
    use super::{Token, tokens, wrapped_token};

    const LONG: &str = "0123456789abcdef";

    #[test]
    fn each_line_is_a_token() {
        let both = [Token::new(LONG), Token::new("fedcba9876543210")];
        assert_eq!(tokens(&format!("\n{LONG}\r\n\n fedcba9876543210")).unwrap(), both);
        assert_eq!(tokens("#1\n\n").unwrap(), [Token::new("#1")]);
        assert!(tokens(" \r\n\n").unwrap().is_empty());
    }

    #[test]
    fn wrapped_base64_is_recognized() {
        let (line, rest, hex) = ("x+/Y".repeat(16), "x+/Y".repeat(5) + "xY==", LONG.repeat(4));
        for (lines, expected) in [
            ([&hex, &line, &rest], Some(2)),
            ([&line, &line, &rest], Some(1)),
            ([&line, &hex, &rest], None),
        ] {
            assert_eq!(wrapped_token(&lines.map(|it| Token::new(it))), expected, "{lines:?}");
        }
    }

    #[test]
    fn stray_line_is_no_token() {
        for line in [&LONG[1..], "#0123456789abcdef", "replaced on the first of May"] {
            let error = tokens(&format!("{LONG}\n{line}\n")).unwrap_err();
            assert!(error.starts_with("line 2: ") && !error.contains(line), "{error}");
        }
    }
}
