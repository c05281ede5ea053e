//! Tests of inputs that must cost little and reveal nothing: patterns, large files, Serf's keys.
#![cfg(unix)]

use crate::common::{Agent, assert_fails, file, run, skip_unless_sweep, stderr, stdout};

const SECRET: &str = "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LXNlY3I=";

#[test]
fn patterns_of_a_query_share_one_budget() {
    if skip_unless_sweep() {
        return;
    }
    let agent = Agent::start("a", &["--meta", "host=web-1"]);
    assert!(
        agent
            .ok(&["query", "q", "--timeout=60s", "--meta", r"host=^[\w-]{1,63}$"])
            .contains("1 ack")
    );
    let many = [&["query", "q", "--timeout=60s"][..], &[r"--meta=id=\w{20}"; 80]].concat();
    assert_fails(&agent.run(&many), 1, "size limit of 16 MiB");
}

#[test]
fn files_have_size_limits() {
    let large = file("large.toml", &"#".repeat((1 << 20) + 1));
    for path in [large.as_str(), "/dev/zero"] {
        assert_fails(&run(&["check-config", path]), 2, "limit of 1 MiB");
        assert_fails(&run(&["agent", "--config", path]), 2, "limit of 1 MiB");
    }
    let tls = ["--tls-ca", "/dev/zero", "--tls-cert", "/dev/zero", "--tls-key", &large];
    assert_fails(&run(&[&["agent", "--transport", "quic"][..], &tls].concat()), 2, "16 MiB");
}

#[test]
fn file_full_of_errors_lists_a_thousand() {
    let keys: String = (0..50_000).map(|number| format!("k{number} = 1\n")).collect();
    for text in [keys, "?\n".repeat(100_000)] {
        let errors = stderr(&run(&["check-config", &file("errors.toml", &text)]));
        assert_eq!(errors.lines().count(), 1_001);
        assert!(errors.ends_with("further errors are not listed\n"));
    }
}

#[test]
fn serf_keys_are_answered_with_ours() {
    let json = format!("{{\n\"node_name\": \"a\",\n\"encrypt_key\": \"{SECRET}\"\n}}");
    let json = file("serf.json", &json);
    let errors = stderr(&run(&["check-config", &json]));
    for part in [":1: this file is JSON", ":2: node_name: use name", ":3: encrypt_key: use keyring"]
    {
        assert!(errors.contains(part) && !errors.contains(SECRET), "{errors}");
    }
    let started = run(&["agent", "--config", &json]);
    assert_eq!((started.status.code(), stderr(&started)), (Some(2), errors));
    let toml = file("serf.toml", "start_join = [\"a\"]");
    assert_fails(&run(&["check-config", &toml]), 2, "key of Serf: use join");
}

#[test]
fn no_error_prints_a_secret() {
    let lines = ["encrypt_key = \"@\"", "gossip = \"@\"", "keyring_file = \"@\"", "aes-256-gcm:@"];
    let more = [
        "http_token_file = \"@\"",
        "sealing = \"@\"",
        "join = [\"a\", '@']",
        "encrypt_key = @",
        "event_handlers = [\"user=T=@ x\"]",
        "[metadata]\ntoken = [\"@\"]",
        "@",
    ];
    for line in lines.into_iter().chain(more) {
        let path = file("secret.toml", &line.replace('@', SECRET));
        for args in
            [&["check-config"][..], &["check-config", "--format=json"], &["agent", "--config"]]
        {
            let output = run(&[args, &[&path]].concat());
            let said = stdout(&output) + &stderr(&output);
            assert!(!output.status.success() && !said.contains(&SECRET[..20]), "{line}: {said}");
        }
    }
    for command in
        [["agent", "--keyring-file"], ["agent", "--discover"], ["keys", "use"], ["keys", "install"]]
    {
        assert!(!stderr(&run(&[&command[..], &[SECRET]].concat())).contains(SECRET));
    }
}

#[test]
fn likely_mistakes_are_warnings() {
    let text = "[protocol]\nanti_entropy_interval = 30\nprobe_interval = \"2s\"\n\
                gossip_interval = \"5ms\"\n[[event_handlers]]\ncommand = \"/no/such.sh\"\n";
    let output = run(&["check-config", &file("warnings.toml", text)]);
    let warnings = stderr(&output);
    assert!(output.status.success() && warnings.lines().count() == 2, "{warnings}");
    assert!(warnings.contains("write \"30s\"") && warnings.contains("no file /no/such.sh"));
}

#[test]
fn agent_says_once_that_it_is_its_only_seed() {
    let address = format!("127.0.0.1:{}", crate::common::free_port());
    let agent = Agent::start("a", &["--bind", &address, "--join", &address]);
    crate::common::until("it says so", || agent.process.stderr().contains("only seed is this"));
    assert_eq!(agent.process.stderr().matches(" WARN ").count(), 1);
}
