//! Secret files of the agent: the keyring and the token.

use std::error::Error;
use std::fs;
use std::io::ErrorKind;
use std::path::{self, PathBuf};
use std::str::FromStr;

use swim_admin::Token;
use swim_cli::client::token_file;
use swim_cli::output::failure::MissingFile;
use swim_cluster::internal::home;

/// The token of an agent, and its file for the commands of event handlers.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct TokenFile {
    pub(crate) token: Token,
    pub(crate) path: PathBuf,
}

impl FromStr for TokenFile {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let token = token_file::read(text)?;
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
