//! Reads an invitation that the user pastes into a terminal.
//!
//! The shell runs all input that this command leaves unread, and stores it in its history. So the
//! command reads the whole paste, which may have empty lines, a greeting, or a wrapped invitation.

use std::io;

use swim_cli::output::failure::print_stderr;

#[cfg(unix)]
use crate::setup::invitation::{self, Invitation};

/// Appends the paste to `input`. The terminal does not show it, and puts no limit on a line.
#[cfg(unix)]
pub(super) fn read(input: &mut Vec<u8>) -> io::Result<()> {
    use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

    let usual = tcgetattr(io::stdin())?;
    let mut hidden = usual.clone();
    // A signal would end the process before it has restored the terminal.
    hidden.local_modes -= LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG;
    tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
    print_stderr("Paste the invitation, which is not shown, and press Enter:");
    let result = read_until_pause(hidden, input);
    // This drops the input that is left.
    tcsetattr(io::stdin(), OptionalActions::Flush, &usual)?;
    result
}

#[cfg(unix)]
fn read_until_pause(mut mode: rustix::termios::Termios, input: &mut Vec<u8>) -> io::Result<()> {
    use rustix::termios::{OptionalActions, SpecialCodeIndex, tcsetattr};

    const CTRL_C: u8 = 3;
    const CTRL_D: u8 = 4;
    let mut buffer = swim_cluster::keys::Zeroizing::new([0; 4096]);
    while input.len() <= invitation::MAX_LEN {
        let pause = final_pause(input);
        mode.special_codes[SpecialCodeIndex::VMIN] = u8::from(pause.is_none());
        mode.special_codes[SpecialCodeIndex::VTIME] = pause.unwrap_or(0);
        tcsetattr(io::stdin(), OptionalActions::Now, &mode)?;
        let count = rustix::io::retry_on_intr(|| rustix::io::read(io::stdin(), &mut buffer[..]))?;
        let part = &buffer[..count];
        if part.contains(&CTRL_C) {
            return Err(io::Error::other("it was cancelled"));
        }
        input.extend(part);
        if part.is_empty() || part.contains(&CTRL_D) {
            break;
        }
    }
    Ok(())
}

/// Returns the pause that ends this input, in tenths of a second, or `None` if more must follow.
#[cfg(unix)]
fn final_pause(input: &[u8]) -> Option<u8> {
    let last_break = input.iter().rposition(|byte| b"\r\n".contains(byte))?;
    let (lines, rest) = input.split_at(last_break);
    if Invitation::parse(lines).is_ok() {
        Some(3)
    } else if lines.trim_ascii().is_empty() || !rest.trim_ascii().is_empty() {
        None
    } else {
        // A slow connection can delay the next line of the paste.
        Some(30)
    }
}

/// Appends the paste to `input`, up to the first line that is not empty.
#[cfg(not(unix))]
pub(super) fn read(input: &mut Vec<u8>) -> io::Result<()> {
    use std::io::BufRead as _;

    print_stderr("Paste the invitation, and press Enter:");
    while input.trim_ascii().is_empty() && io::stdin().lock().read_until(b'\n', input)? > 0 {}
    Ok(())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::setup::invitation::tests::LINE;

    #[test]
    fn only_a_finished_line_ends_the_paste() {
        let (start, end) = LINE.split_at(80);
        for (input, pause) in [
            ("\n\r\n ".to_owned(), None),
            (LINE.to_owned(), None),
            (format!("Welcome.\n{start}\n\n{end}"), None),
            (format!("{start}\n"), Some(30)),
            (format!("\n{start}\n{end}\n"), Some(3)),
            (format!("{LINE}\nfirst:~$ "), Some(3)),
        ] {
            assert_eq!(final_pause(input.as_bytes()), pause, "{input}");
        }
    }
}
