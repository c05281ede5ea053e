//! Tests that a removed key leaves the memory of an agent, which a core dump would show.
#![cfg(target_os = "linux")]

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;

use base64::prelude::{BASE64_STANDARD, Engine as _};

use crate::common::skip::skipped;
use crate::common::{Agent, directory, run, succeeded, until};

/// Returns true if the memory that the agent can write to has these bytes.
fn has_in_memory(agent: &Agent, bytes: &[u8]) -> io::Result<bool> {
    let pid = agent.process.pid().as_raw_nonzero();
    let memory = File::open(format!("/proc/{pid}/mem"))?;
    let maps = fs::read_to_string(format!("/proc/{pid}/maps"))?;
    Ok(maps.lines().filter_map(|line| line.split_once(" rw")).any(|(range, _)| {
        let (start, end) = range.split_once('-').unwrap();
        let [start, end] = [start, end].map(|it| u64::from_str_radix(it, 16).unwrap());
        let mut part = vec![0; (end - start) as usize];
        // A part can vanish meanwhile.
        memory.read_exact_at(&mut part, start).is_ok()
            && memchr::memmem::find(&part, bytes).is_some()
    }))
}

#[test]
fn removed_keys_leave_the_memory() {
    let place = directory("key-memory");
    let path = |name: &str| place.join(name).to_str().unwrap().to_owned();
    let [first, second, _] = ["first", "second", "third"].map(|name| {
        let id = succeeded(&run(&["keygen", "--out", &path(name)])).trim().to_owned();
        let text = fs::read_to_string(path(name)).unwrap();
        (id, BASE64_STANDARD.decode(text.trim().rsplit_once(':').unwrap().1).unwrap())
    });
    let start = |name: &str, args: &[&str]| {
        fs::copy(path("first"), path(name)).unwrap();
        Agent::start(name, &[args, &["--keyring-file", &path(name)]].concat())
    };
    let until_gone = |agent: &Agent, secret: &[u8]| {
        until("the key is wiped", || !has_in_memory(agent, secret).unwrap());
    };

    let single = start("single", &[]);
    match has_in_memory(&single, &first.1) {
        Ok(has_key) => assert!(has_key, "the scan finds a key that is in use"),
        Err(error) => return skipped(&format!("the memory of a child is unreadable: {error}")),
    }
    fs::copy(path("third"), path("single")).unwrap();
    single.ok(&["reload"]);
    until_gone(&single, &first.1);

    let pair = Agent::group_by(["a", "b"], start);
    pair[0].ok(&["keys", "install", "--key-file", &path("second")]);
    // A reload reads both keys again.
    pair[1].ok(&["reload"]);
    pair[0].ok(&["keys", "use", &second.0]);
    pair[0].ok(&["keys", "rm", &first.0]);
    for (agent, name) in pair.iter().zip(["a", "b"]) {
        until_gone(agent, &first.1);
        fs::copy(path("third"), path(name)).unwrap();
        agent.ok(&["reload"]);
        until_gone(agent, &second.1);
    }
}
