//! Tests of the command line: help, version and mistakes.

use crate::common::{assert_fails, file, free_port, run, stderr, stdout};

#[test]
fn version_and_help_go_to_standard_output() {
    let version = run(&["--version"]);
    assert_eq!(stdout(&version), format!("swim {}\n", env!("CARGO_PKG_VERSION")));
    for args in [&["--help"][..], &["agent", "--help"], &["meta", "set", "--help"]] {
        let help = run(args);
        assert!(help.status.success() && stdout(&help).contains("Usage:"), "{args:?}");
    }
}

#[test]
fn help_lists_each_command_once_under_a_heading() {
    let help = stdout(&run(&["--help"]));
    let script = stdout(&run(&["completions", "bash"]));
    let words = script.split("opts=\"-h").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
    for command in words.split_whitespace().filter(|word| !word.starts_with('-')) {
        assert_eq!(help.matches(&format!("\n  {command} ")).count(), 1, "{command}: {help}");
    }
    assert!(help.contains("\n\nRun an agent:\n  agent "), "{help}");
    // A new command must get a group.
    let other = help.split("\n\n").find(|section| section.starts_with("Other:")).unwrap();
    let other: Vec<_> = other.lines().filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(other, ["Other:", "completions", "man-pages", "version", "help"]);
}

#[test]
fn help_keeps_connection_flags_apart() {
    let flags = |text: &str| -> Vec<String> {
        let first_words = text.lines().filter_map(|line| line.split_whitespace().next());
        first_words.filter(|word| word.starts_with("--")).map(str::to_owned).collect()
    };
    for command in [&["members"][..], &["query"], &["keys", "use"], &["service", "add"]] {
        let help = stdout(&run(&[command, &["--help"]].concat()));
        let (own, connection) = help.split_once("\nConnection to the agent:\n").expect(&help);
        assert_eq!(flags(connection)[..3], ["--http-addr", "--token-file", "--ca-file"], "{help}");
        let (options, checks) = own.split_once("\nHealth checks:\n").unwrap_or((own, ""));
        assert_eq!(flags(options).last().unwrap(), "--format", "{help}");
        assert!(!flags(options).iter().any(|flag| flag.starts_with("--check-")), "{help}");
        assert!(flags(checks).iter().all(|flag| flag.starts_with("--check-")), "{help}");
    }
}

#[test]
fn columns_of_members_are_explained() {
    let help = stdout(&run(&["members", "--help"]));
    for column in ["INCARNATION", "AGE", "SEEN", "RTT", "STREAM"] {
        assert!(help.lines().any(|line| line.trim_start().starts_with(column)), "{column}: {help}");
    }
}

#[test]
fn missing_command_is_a_usage_error() {
    let output = run(&[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("Usage: swim"));
}

#[test]
fn usage_error_names_the_wrong_argument() {
    for (args, culprit) in [
        (&["membrs"][..], "'membrs'"),
        (&["members", "--state", "gone"], "'gone'"),
        (&["members", "--name", "a("], "'a('"),
        (&["members", "--meta", "role"], "'role'"),
        (&["members", "--meta", "role=["], "'role=['"),
        (&["members", "--format", "xml"], "'xml'"),
        (&["members", "--http-addr", "nowhere"], "'nowhere'"),
        (&["join"], "HOST:PORT"),
        (&["rtt"], "<A>"),
        (&["rtt", "a", "b", "c"], "'c'"),
        (&["meta", "set"], "K=V"),
        (&["meta", "set", "role"], "'role'"),
        (&["meta", "rm"], "<K>"),
        (&["demo", "--members", "2"], "'2'"),
        (&["demo", "--members", "many"], "'many'"),
        (&["agent", "--bind", "localhost:1"], "'localhost:1'"),
        (&["agent", "--join", "node-1:"], "'node-1:'"),
        (&["agent", "--meta", "=x"], "'=x'"),
        (&["agent", "--join", "srv:"], "'srv:'"),
        (&["agent", "--join", "srv:two words"], "'srv:two words'"),
        (&["agent", "--retry-join", "n\u{f6}de:1"], "'n\u{f6}de:1'"),
        (&["agent", "--join", "bell\u{7}:1"], "--join"),
        (&["agent", "--dns-server", "localhost"], "'localhost'"),
        (&["agent", "--dns-server", "[fe80::1%1]:53"], "not link-local"),
        (&["agent", "--profile", "moon"], "'moon'"),
        (&["agent", "--http-addr", "off"], "'off'"),
        (&["agent", "--log-level", "loud"], "'loud'"),
        (&["agent", "--log-format", "xml"], "'xml'"),
        (&["agent", "--bnd", "127.0.0.1:0"], "'--bnd'"),
    ] {
        assert_fails(&run(args), 2, culprit);
    }
}

#[test]
fn flags_of_serf_and_consul_are_translated() {
    for (flag, expected) in [
        (&["--tag", "role=db"][..], "'--tag' found; tip: use --meta K=V"),
        (&["-tag", "role=db"], "'-tag' found; tip: use --meta K=V"),
        (&["-node=a"], "'-node' found; tip: use --name NAME"),
        (&["-http-addr=127.0.0.1"], "'-http-addr' found; tip: flags begin with two dashes"),
        (&["-bind=127.0.0.1"], "'-bind' found; tip: flags begin with two dashes: --bind"),
        (&["--bootstrap-expect=3"], "leave it out"),
        (&["--encrypt", "x"], "--keyring-file"),
    ] {
        assert_fails(&run(&[&["agent"], flag].concat()), 2, expected);
    }
    assert_fails(&run(&["members", "-state", "dead"]), 2, "flags begin with two dashes: --state");
}

/// Runs an agent that must not start.
fn refused(args: &[&str]) -> std::process::Output {
    let fixed = ["agent", "--bind", "127.0.0.1:0", "--http-addr", "none"];
    run(&[&fixed[..], args].concat())
}

#[test]
fn invalid_setting_is_a_usage_error() {
    let long = "n".repeat(300);
    assert_fails(&refused(&["--name", &long]), 2, "300 bytes");
    assert_fails(&refused(&["--name", ""]), 2, "'--name': a name of 0 bytes");
    assert_fails(&refused(&["--cluster", ""]), 2, "'--cluster': cluster name of 0 bytes");
    let file = file("no-directory", "");
    let below = format!("{file}/data");
    // Some versions of Rust escape a quote in a path, but not in a string.
    let [file_path, below_path] = [&file, &below].map(std::path::Path::new);
    for (given, error) in [
        (&file, format!("{file_path:?} is a file, not a directory")),
        (&below, format!("{below_path:?}: {file_path:?} is a file")),
    ] {
        assert_fails(&refused(&["--data-dir", given]), 1, &error);
    }
    let large = format!("key={}", "v".repeat(600));
    assert_fails(&refused(&["--meta", &large]), 2, "512");
    assert_fails(&refused(&["--advertise", "0.0.0.0:1"]), 2, "0.0.0.0:1");
    assert_fails(&refused(&["--advertise", "eth0:port"]), 2, "'eth0:port'");
    assert_fails(&refused(&["--advertise", "bell\u{7}"]), 2, "'bell\\u{7}' for '--advertise");
    assert_fails(&refused(&["--advertise", "[::]"]), 2, "'[::]'");
    for nobodys in ["255.255.255.255:7946", "224.0.0.1:7946", "[ff02::1]:7946"] {
        let advertised = refused(&["--advertise", nobodys]);
        assert_fails(&advertised, 2, &format!("'{nobodys}' for '--advertise"));
        let bound = run(&["agent", "--http-addr", "none", "--bind", nobodys]);
        assert_fails(&bound, 2, &format!("'{nobodys}' for '--bind"));
        assert!(stderr(&bound).contains("which no host has"), "{}", stderr(&bound));
    }
}

#[test]
fn invalid_configuration_error_names_file_and_key() {
    for (name, text, culprit) in [
        ("unknown-key.toml", "name = \"a\"\nbnd = \"x\"\n", "unknown-key.toml:2: bnd: "),
        ("unknown-knob.toml", "[protocol]\nfan_out = 3\n", "`fan_out`"),
        ("wrong-value.toml", "bind = \"localhost:1\"\n", "wrong-value.toml:1: bind = "),
        (
            "wrong-advertise.toml",
            "advertise = \"eth0:port\"\n",
            ":1: advertise = \"eth0:port\": expected IP, INTERFACE",
        ),
        ("wrong-join.toml", "join = [\"node-1:\"]\n", "\"node-1:\""),
        ("wrong-service.toml", "join = [\"srv:a b\"]\n", "wrong-service.toml:1: join = "),
        ("wrong-server.toml", "dns_server = 53\n", "wrong-server.toml:1: dns_server = 53: "),
        (
            "link-server.toml",
            "dns_server = \"[fe80::1%1]:53\"\n",
            "expected an IP:PORT that is not link-local",
        ),
        ("no-toml.toml", "name = \n", "no-toml.toml:1"),
        (
            "clash.toml",
            "[protocol]\nprobe_timeout = 3000\n",
            "clash.toml:2: protocol.probe_timeout = 3000: probe_timeout of 3000 ms is above probe_interval of 1000 ms",
        ),
        ("range.toml", "[protocol]\nfanout = 0\n", "range.toml:2: protocol.fanout = 0"),
    ] {
        let path = file(name, text);
        assert_fails(&refused(&["--config", &path]), 2, culprit);
    }
    assert_fails(&refused(&["--config", "/nowhere/x.toml"]), 2, "/nowhere/x.toml");
}

#[test]
fn unreachable_agent_is_exit_code_3() {
    let address = format!("127.0.0.1:{}", free_port());
    for args in [
        &["members"][..],
        &["members", "--watch"],
        &["info"],
        &["join", "127.0.0.1:1"],
        &["leave"],
        &["rtt", "a"],
        &["meta", "rm", "k"],
        &["monitor"],
    ] {
        let output = run(&[args, &["--http-addr", &address]].concat());
        assert_fails(&output, 3, &address);
        assert!(stderr(&output).contains("--http-addr"), "{args:?}");
    }
}

#[test]
fn server_that_is_no_agent_is_reported() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        use std::io::{Read, Write};
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let _ = stream.read(&mut [0; 4096]);
            let _ = stream.write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\nno");
        }
    });
    assert_fails(&run(&["info", "--http-addr", &address]), 1, "is that a swim agent?");
}
