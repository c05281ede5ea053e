//! Gives lines their priority if standard error leads to systemd's journal, as in sd-daemon(3).

use std::borrow::Cow;
use std::sync::LazyLock;

/// journald splits a line at 48 KiB, and reads a priority from each part. A handler could place one
/// there, so longer lines are split here.
const MAX_LINE: usize = 48 * 1024 - 16;

/// The priorities of syslog that the program uses.
#[derive(Debug, Clone, Copy)]
pub enum Priority {
    Error = 3,
    Warning = 4,
    Info = 6,
    Debug = 7,
}

/// Returns true if standard error is the stream that `JOURNAL_STREAM` names. A process with another
/// stream can inherit that variable. The first call needs a file descriptor.
pub fn is_connected() -> bool {
    static IS_CONNECTED: LazyLock<bool> =
        LazyLock::new(|| std::env::var("JOURNAL_STREAM").is_ok_and(|it| Some(it) == stderr_id()));
    *IS_CONNECTED
}

#[cfg(unix)]
fn stderr_id() -> Option<String> {
    use std::os::fd::AsFd as _;
    use std::os::unix::fs::MetadataExt as _;

    let stream = std::fs::File::from(std::io::stderr().as_fd().try_clone_to_owned().ok()?);
    stream.metadata().ok().map(|it| format!("{}:{}", it.dev(), it.ino()))
}

#[cfg(not(unix))]
fn stderr_id() -> Option<String> {
    None
}

impl Priority {
    /// Returns lines for standard error. They change only for the journal.
    pub fn mark(self, text: &str) -> Cow<'_, str> {
        if is_connected() { self.prefix_lines(text).into() } else { text.into() }
    }

    fn prefix_lines(self, text: &str) -> String {
        let (prefix, mut marked) = (format!("<{}>", self as u8), String::new());
        for mut line in text.split_inclusive('\n') {
            while line.len() > MAX_LINE {
                let end = (0..=MAX_LINE).rfind(|at| line.is_char_boundary(*at)).unwrap_or(0);
                marked.extend([&prefix, &line[..end], "\n"]);
                line = &line[end..];
            }
            marked.extend([&prefix, line]);
        }
        marked
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_of_a_line_has_the_priority() {
        assert_eq!(Priority::Error.prefix_lines("a\n<0>b\n"), "<3>a\n<3><0>b\n");
        let long = "<0>\u{1f980}".repeat(20_000);
        let marked = Priority::Info.prefix_lines(&long);
        assert!(marked.lines().all(|line| line.len() < 48 * 1024));
        let parts = marked.lines().map(|line| line.strip_prefix("<6>").unwrap());
        assert_eq!(String::from_iter(parts), long);
    }
}
