//! Tests of bad input for every command. The command prints one line that names the mistake,
//! returns the documented exit code and changes nothing.
#![cfg(unix)]

use std::ffi::OsStr;
use std::fs::Permissions;
use std::io::{Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Output, Stdio};
use std::sync::{LazyLock, OnceLock};

use crate::common::{
    Agent, assert_fails, file, free_port, run, stderr, stdout, swim, unchanged, watched,
};

// Each list takes a process for each command, so the tests share it.
static COMMANDS: LazyLock<Vec<Vec<String>>> = LazyLock::new(commands);
static AGENT_COMMANDS: LazyLock<Vec<Vec<String>>> = LazyLock::new(agent_commands);

/// Returns all commands that the help lists, including subcommands.
fn commands() -> Vec<Vec<String>> {
    let below = |path: &[String]| -> Vec<String> {
        let mut args: Vec<_> = path.iter().map(String::as_str).collect();
        args.push("--help");
        let help = stdout(&run(&args));
        // The commands stand between the usage and the options, under one heading or several.
        let sections = help.split("\n\n").skip_while(|part| !part.starts_with("Usage:")).skip(1);
        let listed = sections.take_while(|part| !part.starts_with("Options:"));
        let listed = listed.take_while(|part| !part.starts_with("Arguments:")).flat_map(str::lines);
        let names = listed.filter(|line| line.starts_with("  ") && !line.starts_with("   "));
        names.filter_map(|line| line.split_whitespace().next().map(str::to_owned)).collect()
    };
    let mut commands = Vec::new();
    for name in below(&[]).into_iter().filter(|name| name != "help") {
        let path = vec![name];
        let inner: Vec<_> = below(&path).into_iter().filter(|name| name != "help").collect();
        if inner.is_empty() || path == ["members"] {
            commands.push(path.clone());
        }
        commands.extend(inner.into_iter().map(|name| vec![path[0].clone(), name]));
    }
    assert!(commands.len() >= 30, "{commands:?}");
    commands
}

/// Returns the commands that contact an agent, with valid arguments.
fn agent_commands() -> Vec<Vec<String>> {
    let mut agent_commands = Vec::new();
    for command in &*COMMANDS {
        let words: Vec<_> = command.iter().map(String::as_str).collect();
        let help = stdout(&run(&[&words[..], &["--help"]].concat()));
        // `top` checks for a terminal first and has tests of its own.
        if words == ["agent"] || words == ["top"] || !help.contains("SWIM_HTTP_ADDR") {
            continue;
        }
        let more: &[&str] = match words[..] {
            ["join"] => &["127.0.0.1:1"],
            ["meta", "set"] => &["k=v"],
            ["service", "add"] => &["x", "--port=1"],
            ["service", "maintenance"] => &["x", "on"],
            ["kv", "set" | "get"] | ["deploy"] => &["x", "y"],
            ["keys", "install"] => &["--key-file", key_file()],
            ["keys", "use" | "rm"] => &["1f2e3d4c"],
            _ if help.lines().any(|line| line.starts_with("Usage:") && line.contains('<')) => {
                &["x"]
            }
            _ => &[],
        };
        agent_commands.push(words.iter().chain(more).map(|&word| word.to_owned()).collect());
    }
    assert!(agent_commands.len() >= 10, "{agent_commands:?}");
    agent_commands
}

/// Returns the path of a file with a key.
fn key_file() -> &'static str {
    static FILE: OnceLock<String> = OnceLock::new();
    FILE.get_or_init(|| {
        let key = stdout(&run(&["keygen"]));
        let path = file("key", "");
        std::fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        std::fs::write(&path, key).unwrap();
        path
    })
}

fn words(command: &[String]) -> Vec<&str> {
    command.iter().map(String::as_str).collect()
}

#[test]
fn unknown_flag_is_named_by_every_command() {
    for command in &*COMMANDS {
        let output = run(&[&words(command)[..], &["--no-such-flag"]].concat());
        assert_fails(&output, 2, "'--no-such-flag'");
    }
}

#[test]
fn invalid_format_address_or_token_file_is_named() {
    for command in &*AGENT_COMMANDS {
        let output = run(&[&words(command)[..], &["--format", "xml"]].concat());
        assert_fails(&output, 2, "'xml'");
        let output = run(&[&words(command)[..], &["--http-addr", "nowhere"]].concat());
        assert_fails(&output, 2, "'nowhere'");
        let output = run(&[&words(command)[..], &["--token-file", "/no/such"]].concat());
        assert_fails(&output, 2, "/no/such");
    }
}

#[test]
fn every_command_reports_an_unreachable_agent() {
    // This listener accepts connections and closes them without an answer.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for stream in silent.incoming() {
            let _ = stream.and_then(|mut stream| stream.read(&mut [0; 1000]));
        }
    });
    let nobody = format!("127.0.0.1:{}", free_port());
    for command in &*AGENT_COMMANDS {
        for address in [&nobody, &address, "no.such.invalid:7373", "unix:/no/such.sock"] {
            let output = run(&[&words(command)[..], &["--http-addr", address]].concat());
            assert_fails(&output, 3, address);
            assert!(output.stdout.is_empty(), "{command:?} {address}: {}", stdout(&output));
        }
    }
}

#[test]
fn arguments_that_are_not_utf8_are_named() {
    let odd = OsStr::from_bytes(b"od\xffd");
    for command in &*AGENT_COMMANDS {
        let output = swim(&words(command)).arg("--name").arg(odd).output().unwrap();
        // The error names the flag or the argument, whichever is parsed first.
        let line = stderr(&output);
        assert_eq!((output.status.code(), line.lines().count()), (Some(2), 1), "{line}");
        assert!(line.contains("--name") || line.contains(r"od\xFFd"), "{line}");
    }
    let output = swim(&["event"]).arg(odd).output().unwrap();
    assert_fails(&output, 2, r"od\xFFd");
    let output = swim(&["agent", "--config"]).arg(odd).output().unwrap();
    assert_fails(&output, 2, "od\u{fffd}d");
}

/// Runs a command that contacts an agent, with this standard input.
fn run_with_input(agent: &Agent, args: &[&str], input: &[u8]) -> Output {
    let mut command = agent.command(args);
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the command starts");
    // The command may end before it has read everything.
    let _ = child.stdin.take().expect("a pipe").write_all(input);
    child.wait_with_output().expect("it ends")
}

#[test]
fn invalid_value_prevents_the_whole_change() {
    let watched = watched();
    let agent = &watched.0;
    let (long, large) = ("n".repeat(256), format!("big={}", "v".repeat(600)));
    let nobody = format!("127.0.0.1:{}", free_port());
    for (args, code, culprit) in [
        (&["meta", "set", "ok=1", "no"][..], 2, "'no'"),
        (&["meta", "set", "ok=1", "=v"], 2, "'=v'"),
        (&["meta", "set", "ok=1", &large], 1, "512"),
        (&["meta", "set", "ok=1", "swim.x=y"], 1, "swim.x"),
        (&["meta", "rm", "role", "swim.x"], 1, "swim.x"),
        (&["join", &nobody], 1, &nobody),
        (&["join", &nobody, "nowhere:"], 2, "'nowhere:'"),
        (&["join", "no such:1"], 2, "'no such:1'"),
        (&["join", "127.0.0.1:0"], 2, "'127.0.0.1:0'"),
        (&["join", "127.0.0.1:65536"], 2, "'127.0.0.1:65536'"),
        (&["event", &long], 1, "256"),
        (&["event", "e", "p", "x"], 2, "'x'"),
        (&["query", &long], 1, "256"),
        (&["query", "q", "--member", &long], 1, "256"),
        (&["query", "q", "--timeout", "1.5s"], 2, "'1.5s'"),
        (&["query", "q", "--timeout", "-1s"], 2, "-1"),
        (&["query", "q", "--relay", "many"], 2, "'many'"),
        (&["query", "q", "--meta", "role=a", "--meta", "role=("], 2, "'role=('"),
        (&["query", "q", "--meta", "role=a{1000}{1000}{1000}"], 2, "role=a{1000}{1000}{1000}"),
        (&["members", "--name", "("], 2, "'('"),
        (&["members", "--name", "a{1000}{1000}{1000}"], 2, "size limit"),
        (&["members", "--meta", "role=*"], 2, "'role=*'"),
        (&["members", "--meta", "(=x)("], 2, "unopened group"),
        (&["members", "--state", ""], 2, "--state"),
        (&["members", "--state", "Alive"], 2, "'Alive'"),
        (&["info", "--explain=maybe"], 2, "maybe"),
        (&["leave", "now"], 2, "'now'"),
        (&["monitor", "now"], 2, "'now'"),
        (&["reachability", "--timeout", "0s"], 2, "'0s'"),
    ] {
        let output = agent.run(args);
        let line = stderr(&output);
        assert_eq!(
            (output.status.code(), line.lines().count()),
            (Some(code), 1),
            "{args:?}: {line}"
        );
        // Long values are shortened or described by their size.
        assert!(line.contains(culprit), "{args:?}: {culprit:?} is not in {line}");
    }
    for args in [&["event", "e", "-"][..], &["query", "q", "-"]] {
        assert_fails(&run_with_input(agent, args, &vec![0xff; 10_000_000]), 2, "65536");
        assert_fails(&run_with_input(agent, args, &vec![b'x'; 600_000]), 1, "65536");
        assert_fails(&run_with_input(agent, args, &vec![b'x'; 70_000]), 1, "65536");
    }
    unchanged(&watched);
}
