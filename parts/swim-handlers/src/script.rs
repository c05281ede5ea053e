//! Finds the script in a handler's command, to warn of mistakes that would otherwise stay silent.
//!
//! The command is not parsed as a shell would. If it is not plain, there is no warning.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use swim_util::home;

/// Programs whose first argument is a script.
const INTERPRETERS: [&str; 8] = ["sh", "bash", "dash", "python", "python3", "perl", "ruby", "node"];
/// Words of the shell that can begin a command and are no programs.
const SHELL_WORDS: &str = ". : alias case cd command echo eval exec exit export false for if kill \
    printf pwd read set test trap true type ulimit umask unset until wait while";
/// Bytes of a script in which Serf's variables are looked for.
const SEARCHED_BYTES: u64 = 64 * 1024;

/// Returns a warning if the script of a command cannot run.
pub fn command_warning(command: &str) -> Option<String> {
    inspect(command, false)
}

pub(crate) fn inspect(command: &str, lacks_serf_input: bool) -> Option<String> {
    // The command is not shown, because it may have a secret.
    let path = match script(command) {
        Some(Err(why)) => return Some(why),
        found => found.and_then(Result::ok),
    };
    let mut text = command.as_bytes().to_vec();
    if let Some((file, path)) = path.as_ref().and_then(|it| File::open(it).ok().zip(Some(it))) {
        let start = text.len();
        // An unreadable script gets no warning.
        let _ = file.take(SEARCHED_BYTES).read_to_end(&mut text);
        let first_line = text[start..].split(|byte| *byte == b'\n').next().unwrap_or_default();
        if first_line.starts_with(b"#!") && first_line.ends_with(b"\r") {
            return Some(format!(
                "{} has the line ends of Windows: save it with LF",
                path.display()
            ));
        }
    }
    let is_for_serf = text.windows(5).any(|word| word == b"SERF_") && !text.contains(&0);
    (is_for_serf && lacks_serf_input).then(|| {
        let name = path.map_or("a command".to_owned(), |path| path.display().to_string());
        format!("{name} reads Serf's variables: add `serf` to its filter")
    })
}

/// Returns a name for a command without its variables and arguments, which may have a secret.
pub(super) fn name(command: &str) -> &str {
    program(command).map_or("shell", |(word, _)| word)
}

/// Returns the first program of a command and true, or the script of an interpreter and false.
fn program(command: &str) -> Option<(&str, bool)> {
    let is_plain = |word: &&str| {
        word.chars().all(|char| char.is_alphanumeric() || "/._-+~".contains(char))
            && !word.starts_with('-')
    };
    // After one of these characters, the next word may still belong to the value.
    let is_variable =
        |word: &&str| word.contains('=') && !word.contains(['"', '\'', '`', '\\', '(', '{']);
    let mut words = command.split_whitespace().skip_while(is_variable);
    let program = words.next().filter(is_plain)?;
    match INTERPRETERS.contains(&program.rsplit('/').next()?) {
        true => Some((words.next().filter(is_plain)?, false)),
        false => Some((program, true)),
    }
}

/// Returns the file that a command runs, or why it cannot. `None` if that is unclear.
fn script(command: &str) -> Option<Result<PathBuf, String>> {
    if cfg!(windows) {
        // cmd.exe has other words, and adds extensions to the names of programs.
        return None;
    }
    let (word, is_run) = program(command)?;
    if SHELL_WORDS.split_whitespace().any(|it| it == word) || command.contains("PATH=") {
        return None;
    }
    let path = home::expand(word).ok()?;
    if is_run && !word.contains('/') {
        let directories: Vec<_> = std::env::split_paths(&search_path()).collect();
        let found = directories.iter().map(|it| it.join(word)).find(|path| path.is_file());
        return Some(found.ok_or_else(|| format!("there is no program {word} in PATH")));
    }
    Some(match path.is_file() {
        false => Err(format!("there is no file {word}")),
        true if is_run && !is_executable(&path) => Err(format!("run chmod +x {word}")),
        true => Ok(path),
    })
}

/// Returns the `PATH` of commands. It ends with the directory of this program, so they find `swim`.
pub(super) fn search_path() -> std::ffi::OsString {
    let path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into());
    let own = std::env::current_exe().ok().and_then(|own| Some(own.parent()?.to_owned()));
    std::env::join_paths(std::env::split_paths(&path).chain(own)).unwrap_or(path)
}

#[cfg(unix)]
fn is_executable(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt as _;
    path.metadata().is_ok_and(|about| about.permissions().mode() & 0o111 != 0)
}

#[cfg(not(unix))]
fn is_executable(_: &Path) -> bool {
    true
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::fd::AsRawFd as _;

    use super::*;
    use crate::filter::handler;

    #[test]
    fn only_certain_mistakes_get_a_warning() {
        for (text, expected) in [
            ("/no/such/script now", Some("no file /no/such/script")),
            ("A=1 bash missing.sh", Some("no file missing.sh")),
            ("no-such-program", Some("no program no-such-program")),
            ("echo $SERF_EVENT", Some("add `serf`")),
            ("serf=echo $SERF_EVENT", None),
            ("sh -c missing.sh", None),
            ("cd /opt && ./missing", None),
            ("$HOME/missing", None),
        ] {
            let warning = handler(text).unwrap().warning();
            assert_eq!(warning.is_some(), expected.is_some(), "{text}: {warning:?}");
            assert!(warning.unwrap_or_default().contains(expected.unwrap_or_default()), "{text}");
        }
    }

    #[test]
    fn script_saved_on_windows_gets_a_warning() {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        for (text, is_wrong) in [("#!/bin/sh\r\ntrue\r\n", true), ("#!/bin/sh\ntrue\n", false)] {
            std::fs::write(&path, text).unwrap();
            // Only a path that needs no quotes is inspected, and `TMPDIR` may have a space.
            let script = File::open(&path).unwrap();
            let handler = handler(&format!("sh /dev/fd/{}", script.as_raw_fd())).unwrap();
            assert_eq!(handler.warning().is_some_and(|it| it.contains("line ends")), is_wrong);
        }
    }
}
