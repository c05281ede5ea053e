//! Secret files of the agent: the keyring and the token.

use std::error::Error;
use std::fs;
use std::io::ErrorKind;
use std::path::{self, PathBuf};
use std::str::FromStr;

use swim_cluster::keys::read_private;
use swim_cluster::utf8_text;

use crate::admin::Token;
use crate::home;
use crate::output::failure::MissingFile;

/// Maximum size of a token in bytes. A longer one means that the path names a wrong file.
const MAX_TOKEN: usize = 1024;

/// A token is parsed from the path of its file, so that an unreadable file is an invalid flag.
impl FromStr for Token {
    type Err = String;

    fn from_str(path: &str) -> Result<Self, String> {
        let path = home::expand(path)?;
        let text = read_private(&path, MAX_TOKEN).map_err(|error| error.to_string())?;
        if text.len() > MAX_TOKEN {
            return Err(format!("a token of more than {MAX_TOKEN} bytes"));
        }
        match utf8_text(&text).map_err(|error| error.to_string())?.trim_ascii() {
            "" => Err("the file is empty".to_owned()),
            token if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(Self::new(token)),
            _ => Err("a token is one line of visible ASCII characters without spaces".to_owned()),
        }
    }
}

/// The token of an agent, and its file for the commands of event handlers.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct TokenFile {
    pub(crate) token: Token,
    pub(crate) path: PathBuf,
}

impl FromStr for TokenFile {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let token = text.parse()?;
        let path = path::absolute(home::expand(text)?).map_err(|error| error.to_string())?;
        Ok(Self { token, path })
    }
}

/// Reads the secret file that a flag names.
///
/// # Errors
/// The file is missing ([`MissingFile`]), invalid or unreadable.
pub(crate) fn read<T: FromStr<Err = String>>(
    path: &str,
) -> Result<T, Box<dyn Error + Send + Sync>> {
    path.parse().map_err(|why: String| match is_missing(path) {
        true => MissingFile(why).into(),
        false => why.into(),
    })
}

/// Returns whether there is no file at a path. Some platforms mount secrets only after the start.
pub(crate) fn is_missing(path: &str) -> bool {
    let found = home::expand(path).map(fs::metadata);
    !path.is_empty() && matches!(found, Ok(Err(error)) if error.kind() == ErrorKind::NotFound)
}
