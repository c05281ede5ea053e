//! Reads the token of the HTTP API from its file.

use std::path::Path;

use swim_admin::Token;
use swim_cluster::keys::read_private;
use swim_cluster::utf8_text;
use swim_util::home;

/// Maximum size of a token in bytes. A longer one means that the path names a wrong file.
const MAX_TOKEN: usize = 1024;

/// Reads the token in the file that a flag names.
pub(crate) fn parse(path: &str) -> Result<Token, String> {
    read(&home::expand(path)?)
}

pub fn read(path: &Path) -> Result<Token, String> {
    let text = read_private(path, MAX_TOKEN).map_err(|error| error.to_string())?;
    if text.len() > MAX_TOKEN {
        return Err(format!("a token of more than {MAX_TOKEN} bytes"));
    }
    match utf8_text(&text).map_err(|error| error.to_string())?.trim_ascii() {
        "" => Err("the file is empty".to_owned()),
        token if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(Token::new(token)),
        _ => Err("a token is one line of visible ASCII characters without spaces".to_owned()),
    }
}
