//! `swim init --invitation -` in a terminal.

use std::fs::File;
use std::io::Write as _;

use rustix::fs::{Mode, OFlags};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use super::Host;
use crate::common::*;

/// Pastes a text, and returns the command's errors. Checks that the terminal is as before, and that
/// no input is left for the shell.
fn paste(host: &Host, text: &str) -> String {
    let ours = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&ours).and_then(|()| unlockpt(&ours)).unwrap();
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let line = rustix::fs::open(ptsname(&ours, Vec::new()).unwrap(), flags, Mode::empty()).unwrap();
    let before = tcgetattr(&line).unwrap().local_modes;
    let mut command = host.command(&["--invitation", "-", "--bind=127.0.0.1:0"]);
    command.stdin(line.try_clone().unwrap());
    let mut process = Process::start(command);
    until("it asks for the invitation", || process.stderr().contains("Paste"));
    assert!(!tcgetattr(&line).unwrap().local_modes.contains(LocalModes::ECHO));
    let mut keys = File::from(ours);
    keys.write_all(text.as_bytes()).unwrap();
    process.wait();

    let mut after = tcgetattr(&line).unwrap();
    assert_eq!(after.local_modes, before);
    // Otherwise only whole lines would count.
    after.local_modes -= LocalModes::ICANON;
    tcsetattr(&line, OptionalActions::Now, &after).unwrap();
    assert_eq!(rustix::io::ioctl_fionread(&line), Ok(0));
    process.stderr()
}

#[test]
fn whole_paste_is_read() {
    let first = Host::first("paste", 1);
    // This is longer than a line of a terminal.
    let seeds = Vec::from_iter((1..300).map(|port| format!("127.0.0.1:{port}"))).join(",");
    let (short, long) = (first.invitation(), succeeded(&first.invite(&["--join", &seeds])));
    let (start, end) = short.split_at(80);
    for (name, text) in [
        ("paste-break", format!("\r{short}")),
        ("paste-wrapped", format!("$ swim invite\r\n{start}\r\n{end}\nfirst:~$ ")),
        ("paste-long", long),
    ] {
        let host = Host::new(name);
        assert!(!paste(&host, &text).contains("error"), "{name}");
        assert_eq!(host.read("keyring"), first.read("keyring"));
    }
}

#[test]
fn broken_paste_ends_with_its_cause() {
    let (invitation, host) = (Host::first("cut", 1).invitation(), Host::new("cut-other"));
    let start = &invitation[..80];
    for (end, cause) in [("\r", "cut off"), ("\x04", "cut off"), ("\x03", "cancelled")] {
        assert!(paste(&host, &format!("{start}{end}")).contains(cause), "{end:?}");
    }
    assert!(!host.0.exists());
}
