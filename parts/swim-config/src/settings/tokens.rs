//! Reads the token files again, apart from the other settings.
//!
//! **A token is valid only while its file contains it.** But nobody has asked for this reading, and
//! a file may be half written. So a file that is missing, empty or invalid revokes tokens only
//! after `GRACE`. A refused file adds no token. One that cannot be read changes nothing, unless it
//! has changed and the agent lacks the permission. It then counts as empty.
//!
//! A partial line looks like a token, and counts as one until the next reading.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;
use std::time::{Duration, Instant};

use swim_admin::Token;
use swim_util::right::Right;

use crate::settings::table::Settings;
use crate::settings::values::TokenFile;
use crate::settings::values::file_version::FileVersion;

/// The keys of the token files, and their rights.
const RIGHTS: [(&str, Right); 3] = [
    ("http_token_file", Right::Full),
    ("http_service_token_file", Right::Services),
    ("http_read_token_file", Right::Read),
];

/// Time for which a token can outlast its removal from the file.
const GRACE: Duration = Duration::from_secs(10);
/// Bytes of a refused file that are searched for its former tokens.
const MAX_SEARCHED: u64 = 1 << 20;

const KEEPS_CONTAINED: &str = "only the former tokens that it still contains stay valid";

/// The token files, in the order of `RIGHTS`.
#[derive(Debug, Clone, PartialEq)]
pub struct TokenFiles([Option<TokenFile>; 3]);

impl Settings {
    pub fn token_files(&self) -> TokenFiles {
        let all =
            [&self.http_token_file, &self.http_service_token_file, &self.http_read_token_file];
        TokenFiles(all.map(Clone::clone))
    }

    /// Returns these settings with other tokens.
    pub fn with_tokens(&self, TokenFiles(files): TokenFiles) -> Self {
        let [http_token_file, http_service_token_file, http_read_token_file] = files;
        Self { http_token_file, http_service_token_file, http_read_token_file, ..self.clone() }
    }
}

impl TokenFiles {
    /// Returns the files that are set, each with the key of its setting.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &TokenFile, Right)> {
        let all = RIGHTS.into_iter().zip(&self.0);
        all.filter_map(|((key, right), file)| Some((key, file.as_ref()?, right)))
    }

    /// Reads all files. Blocks.
    pub fn read_again(&self) -> Reading {
        self.read_with(text_of)
    }

    fn read_with(&self, text_of: fn(&Path) -> io::Result<String>) -> Reading {
        let (mut valid, mut contained, mut problems) = (self.clone(), self.clone(), Vec::new());
        for (at, (key, right)) in RIGHTS.into_iter().enumerate() {
            let Some(known) = &self.0[at] else { continue };
            // A pipe would block, or give up data that is meant for another reader.
            if !known.is_regular && !known.path.is_file() {
                continue;
            }
            let version = FileVersion::of(&known.path);
            let text = match text_of(&known.path) {
                Ok(text) => text,
                Err(why)
                    if why.kind() == ErrorKind::PermissionDenied
                        && known.version.is_outdated_by(version) =>
                {
                    contained.0[at] = Some(with_tokens_in("", known));
                    problems.push(format!(
                        "{key}: {why}; it has changed, so its former tokens are revoked"
                    ));
                    continue;
                }
                Err(why) => {
                    problems.push(format!("{key}: {why}; its former tokens stay valid"));
                    continue;
                }
            };
            let kept = with_tokens_in(&text, known);
            if kept == *known {
                known.version.set(version);
            }
            contained.0[at] = Some(kept);
            match read_regular(&known.path, right) {
                Ok(file) if file.tokens.is_empty() => {}
                Ok(file) => valid.0[at] = Some(file),
                Err(why) => problems.push(format!("{key}: {why}; {KEEPS_CONTAINED}")),
            }
        }
        // A token may move from one file to another, so all files are read before this check. The
        // former tokens of a refused file can cause a further overlap.
        while let refused @ [_, ..] = &valid.changes_that_overlap(self)[..] {
            for &(at, other) in refused {
                let why = format!("a line is also the token of {other}");
                problems.push(format!("{}: {why}; {KEEPS_CONTAINED}", RIGHTS[at].0));
                valid.0[at].clone_from(&self.0[at]);
            }
        }
        for at in (0..RIGHTS.len()).filter(|&at| valid.0[at] != self.0[at]) {
            contained.0[at].clone_from(&valid.0[at]);
        }
        Reading { known: self.clone(), valid, contained, problems }
    }

    /// Returns the position of each changed file that shares a token, and the key of the other file.
    fn changes_that_overlap(&self, former: &Self) -> Vec<(usize, &'static str)> {
        let overlap = |at: usize| {
            let (own_key, _) = RIGHTS[at];
            let changed = self.0[at].as_ref().filter(|_| self.0[at] != former.0[at])?;
            let mut others = self.iter().filter(|(key, ..)| *key != own_key);
            let (other_key, ..) = others.find(|(_, other, _)| other.overlaps(changed))?;
            Some((at, other_key))
        };
        (0..RIGHTS.len()).filter_map(overlap).collect()
    }
}

/// The result of reading all token files.
#[derive(Debug)]
pub struct Reading {
    /// The tokens from before the reading.
    pub known: TokenFiles,
    /// The tokens of each valid file. The other files have all their former tokens.
    valid: TokenFiles,
    /// The same, but the other files have only those former tokens that they still contain.
    contained: TokenFiles,
    /// Each file that cannot be used, with the reason and the effect.
    pub problems: Vec<String>,
}

/// Since when each file differs from the tokens in use.
#[derive(Debug, Default)]
pub struct PendingChanges([Option<Instant>; 3]);

impl PendingChanges {
    /// Returns the tokens that apply after a reading. A valid file applies at once if the reading
    /// `is_requested` by a client. Otherwise it waits too, because scripts replace a file and then
    /// reload with the old token.
    pub fn settle(&mut self, read: &Reading, is_requested: bool, now: Instant) -> TokenFiles {
        let mut files = if is_requested { read.valid.clone() } else { read.known.clone() };
        for ((file, due), since) in files.0.iter_mut().zip(&read.contained.0).zip(&mut self.0) {
            if file == due || now - *since.get_or_insert(now) >= GRACE {
                file.clone_from(due);
                *since = None;
            }
        }
        files
    }
}

/// Returns the start of a file whatever its mode is, and no text if no regular file is there.
fn text_of(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    let read = path.metadata().and_then(|metadata| match metadata.is_file() {
        true => File::open(path)?.take(MAX_SEARCHED).read_to_end(&mut bytes),
        false => Ok(0),
    });
    match read {
        Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Err(error)
        }
        _ => Ok(String::from_utf8_lossy(&bytes).replace('\u{feff}', "")),
    }
}

/// Returns the file with only those tokens that are a line of `text`, or a word in no comment.
fn with_tokens_in(text: &str, known: &TokenFile) -> TokenFile {
    let found = Vec::from_iter(text.lines().flat_map(|line| {
        let words = line.split_ascii_whitespace().take_while(|word| !word.starts_with('#'));
        words.chain([line]).map(Token::new)
    }));
    let mut file = known.clone();
    file.tokens.retain(|token| found.contains(token));
    file
}

fn read_regular(path: &Path, right: Right) -> Result<TokenFile, String> {
    if !path.metadata().map_err(|error| error.to_string())?.is_file() {
        return Err("it is no longer a regular file".to_owned());
    }
    if right == Right::Full { TokenFile::read(path) } else { TokenFile::read_optional(path) }
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use swim_cluster::keys::write_private;

    use super::*;
    use crate::settings::values::file_version::KnownVersion;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns files that have had these tokens.
    fn files(folder: &Path, tokens: [&str; 3]) -> TokenFiles {
        TokenFiles(std::array::from_fn(|at| {
            let tokens = tokens[at].split_whitespace().map(Token::new).collect();
            let (path, version) = (folder.join(RIGHTS[at].0), KnownVersion::default());
            Some(TokenFile { tokens, path, is_regular: true, version })
        }))
    }

    fn write(folder: &Path, texts: [&str; 3]) {
        for ((key, _), text) in RIGHTS.into_iter().zip(texts) {
            write_private(&folder.join(key), text.as_bytes()).unwrap();
        }
    }

    #[test]
    fn only_a_valid_file_replaces_its_tokens() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        for (before, texts, valid, contained, problem) in [
            (["a", "b", "c"], ["x", "b", "z"], ["x", "b", "z"], ["x", "b", "z"], ""),
            (["a", "b", "c"], ["c", "b", "a"], ["c", "b", "a"], ["c", "b", "a"], ""),
            (["a", "", ""], ["a", "", "z"], ["a", "", "z"], ["a", "", "z"], ""),
            (["a", "b", "c"], ["x", "b", ""], ["x", "b", "c"], ["x", "b", ""], ""),
            (["a", "b", "c"], ["", "b", "c"], ["a", "b", "c"], ["", "b", "c"], "file is empty"),
            (["a", "b", "c"], ["x y", "y", "c"], ["a", "y", "c"], ["", "y", "c"], "line 1"),
            (["a x", "b", "c"], ["a # x", "b", "c"], ["a x", "b", "c"], ["a", "b", "c"], "line 1"),
            (["a", "b", "c"], ["b", "b", "a"], ["a", "b", "c"], ["", "b", ""], "of http_token"),
            (["a", "b", "c"], ["c", "y", "c"], ["a", "y", "c"], ["", "y", "c"], "of http_read"),
        ] {
            write(folder, texts);
            let read = files(folder, before).read_again();
            assert_eq!(read.valid, files(folder, valid), "{texts:?}");
            assert_eq!(read.contained, files(folder, contained), "{texts:?}");
            assert_eq!(read.problems.is_empty(), problem.is_empty(), "{:?}", read.problems);
            assert!(read.problems.concat().contains(problem), "{:?}", read.problems);
        }
    }

    #[test]
    fn refused_file_keeps_only_its_contained_tokens() {
        let folder = tempfile::tempdir().unwrap();
        let (folder, path) = (folder.path(), folder.path().join("http_token_file"));
        write(folder, ["\u{feff}kept\r\nnew\nleaked-2", "b", "c"]);
        fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        let known = files(folder, ["leaked kept", "b", "c"]);
        assert_eq!(known.read_again().contained, files(folder, ["kept", "b", "c"]));
        fs::remove_file(&path).unwrap();
        assert_eq!(known.read_again().contained, files(folder, ["", "b", "c"]));
        fs::create_dir(&path).unwrap();
        assert_eq!(known.read_again().contained, files(folder, ["", "b", "c"]));
    }

    #[test]
    fn unreadable_file_changes_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let (folder, path) = (folder.path(), folder.path().join("http_token_file"));
        write(folder, ["a", "b", "c"]);
        // Not even root can follow a link to itself.
        fs::remove_file(&path).unwrap();
        symlink(&path, &path).unwrap();
        let read = files(folder, ["a", "b", "c"]).read_again();
        assert_eq!((&read.contained, read.problems.len()), (&read.known, 1));
    }

    #[test]
    fn forbidden_file_revokes_only_if_it_has_changed() {
        let folder = tempfile::tempdir().unwrap();
        let (path, next) = (folder.path().join("token"), folder.path().join("next"));
        let replace = |text: &str| {
            write_private(&next, text.as_bytes()).unwrap();
            fs::rename(&next, &path).unwrap();
        };
        replace("a");
        let known = TokenFiles([Some(TokenFile::read(&path).unwrap()), None, None]);
        // Root may read any file, so the error is given.
        let forbidden = || known.read_with(|_| Err(ErrorKind::PermissionDenied.into()));
        fs::set_permissions(&path, Permissions::from_mode(0o000)).unwrap();
        assert_eq!(forbidden().contained, known);

        // A later version that was read with the same tokens is no change either.
        replace("a\n");
        assert_eq!(known.read_again().contained, known);
        assert_eq!(forbidden().contained, known);

        replace("b\n");
        assert_eq!(known.read_with(|_| Err(ErrorKind::OutOfMemory.into())).contained, known);
        let read = forbidden();
        assert!(read.contained.0[0].as_ref().is_some_and(|it| it.tokens.is_empty()));
        assert!(read.problems[0].ends_with("are revoked"), "{:?}", read.problems);
    }

    #[test]
    fn only_a_lasting_change_revokes_tokens() {
        let folder = tempfile::tempdir().unwrap();
        let (folder, start) = (folder.path(), Instant::now());
        let (mut known, mut pending) = (files(folder, ["a", "b", "c"]), PendingChanges::default());
        for (second, texts, is_requested, expected) in [
            (0, ["", "b", "c"], true, ["a", "b", "c"]),
            (4, ["a", "b", "c"], false, ["a", "b", "c"]),
            (8, ["", "b", "c"], false, ["a", "b", "c"]),
            (17, ["", "y", "c"], false, ["a", "b", "c"]),
            (18, ["", "y", "c"], false, ["", "b", "c"]),
            (27, ["", "y", "c"], false, ["", "y", "c"]),
            (28, ["x", "y", ""], true, ["x", "y", "c"]),
            (38, ["x", "y", ""], true, ["x", "y", ""]),
        ] {
            write(folder, texts);
            known = pending.settle(&known.read_again(), is_requested, start + second * SECOND);
            assert_eq!(known, files(folder, expected), "after {second} s");
        }
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "`mkfifo` reads no variable")]
    fn pipe_is_not_opened_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
        let tokens = vec![Token::new("a")];
        let version = KnownVersion::default();
        let pipe = TokenFile { tokens, path: path.clone(), is_regular: false, version };
        let known = TokenFiles([Some(pipe), None, None]);
        let while_it_exists = known.read_again();
        fs::remove_file(path).unwrap();
        for read in [while_it_exists, known.read_again()] {
            assert_eq!((&read.contained, read.problems.len()), (&known, 0));
        }
    }
}
