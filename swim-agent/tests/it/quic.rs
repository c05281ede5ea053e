//! Agents that communicate over QUIC, and clusters that change to it.
#![cfg(unix)]

use std::fs;
use std::path::PathBuf;

use rustix::process::Signal;

use crate::common::{
    Agent, LONG_SUSPICIONS, assert_fails, directory, file, run, stderr, toml_string,
};

/// A directory with an authority, and with the certificates that it issued.
pub(crate) struct Authority(PathBuf);

impl Authority {
    pub(crate) fn new(test: &str) -> Self {
        let authority = Self(directory(&format!("quic-{test}")));
        authority.tls(&["init"]);
        authority
    }

    fn tls(&self, args: &[&str]) {
        let output = run(&[&["tls"], args, &["--dir", self.0.to_str().unwrap()]].concat());
        assert!(output.status.success(), "{args:?}: {}", stderr(&output));
    }

    fn path(&self, file: &str) -> String {
        self.0.join(file).to_str().unwrap().to_owned()
    }

    /// Issues a certificate, and returns the flags for it.
    fn flags(&self, name: &str) -> Vec<String> {
        self.tls(&["issue", name]);
        let [certificate, key] = [format!("{name}.pem"), format!("{name}.key")];
        let flags = ["--transport", "quic", "--tls-ca", &self.path("ca.pem"), "--tls-cert"];
        let mut flags: Vec<String> = flags.into_iter().map(str::to_owned).collect();
        flags.extend([self.path(&certificate), "--tls-key".to_owned(), self.path(&key)]);
        flags
    }

    /// Starts an agent with a certificate of its name.
    pub(crate) fn start(&self, name: &str, more: &[&str]) -> Agent {
        start(name, &self.flags(name), more)
    }
}

fn start(name: &str, flags: &[String], more: &[&str]) -> Agent {
    let flags: Vec<&str> = flags.iter().map(String::as_str).chain(more.iter().copied()).collect();
    Agent::start(name, &flags)
}

#[test]
fn members_with_certificates_form_a_cluster() {
    let authority = Authority::new("cluster");
    let a = authority.start("web-1", &[]);
    let seed = a.gossip.to_string();
    let others = ["web-2", "web-3"].map(|name| authority.start(name, &["--join", &seed]));
    for agent in [&a, &others[0], &others[1]] {
        agent.until_states("web-1:alive web-2:alive web-3:alive");
    }
    assert!(a.ok(&["query", "ping", "--timeout", "60s"]).contains("3 acks"));
    others[0].ok(&["event", "deploy", "v2"]);
    others[1].ok(&["leave"]);
    a.until_states("web-1:alive web-2:alive web-3:left");
}

#[test]
fn banner_and_pipe_say_that_quic_encrypts() {
    let agent = Authority::new("words").start("web-1", &[]);
    let (banner, info) = (agent.process.stdout(), agent.ok(&["info"]));
    assert!(banner.contains("\nencryption: certificates (tls_mode = require)\n"), "{banner}");
    assert!(info.contains(" off (no shared key, but QUIC: encryption is required)\n"), "{info}");
}

/// Each mistake has a message that names its cause, on both sides.
#[test]
fn refused_member_and_its_seed_log_the_cause() {
    let authority = Authority::new("refused");
    let seed = authority.start("web-1", &["--tls-revoked", "web-4"]);
    let join = ["--join", &seed.gossip.to_string()];

    let foreign = Authority::new("foreign").start("web-2", &join);
    foreign.until_log("has a certificate that is from another authority");
    seed.until_log("rejects the certificate of this node, because it is from another authority");

    let revoked = authority.start("web-4", &join);
    revoked.until_log("rejects the certificate of this node, because it is revoked");
    seed.until_log("has a certificate that is revoked");

    let plain = Agent::start("web-5", &join);
    plain.until_log("and with the same transport?");
    seed.until_log(&format!("{} sends them without QUIC", plain.gossip));
    let lost = authority.start("web-6", &["--join", &plain.gossip.to_string()]);
    lost.until_log("does not answer: it is not reached");
    plain.until_log("it is QUIC, and this agent uses UDP and TCP");
    assert_eq!(seed.states(), "web-1:alive");
}

#[test]
fn unusable_certificate_files_prevent_the_start() {
    let authority = Authority::new("files");
    let flags = authority.flags("web-1");
    let agent = |name: &str, flags: &[String]| {
        let fixed = ["agent", "--name", name, "--bind", "127.0.0.1:0", "--http-addr", "none"];
        let flags = flags.iter().map(String::as_str);
        run(&fixed.into_iter().chain(flags).collect::<Vec<_>>())
    };
    assert_fails(&agent("web-2", &flags), 2, "the certificate is for web-1, not for \"web-2\"");
    assert_fails(&agent("web-1", &flags[..4]), 2, "QUIC needs tls_cert");
    assert_fails(&agent("web-1", &flags[2..]), 2, "--tls-ca: this needs QUIC");
    let mut check = vec!["check-config".to_owned(), file("host-name.toml", "")];
    check.extend(flags.clone());
    let warnings = run(&check.iter().map(String::as_str).collect::<Vec<_>>()).stderr;
    assert!(warnings.starts_with(b"warning: tls_cert: "), "the host has another name");
    let key = authority.path("web-1.key");
    let mut missing = flags.clone();
    missing[5] = authority.path("nothing.pem");
    assert_fails(&agent("web-1", &missing), 1, "nothing.pem");
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt as _;
        fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
        assert_fails(&agent("web-1", &flags), 2, "web-1.key: all users can access it");
    }
    let text = format!("transport = \"quic\"\ntls_ca = {key:?}\ntls_cert = {key:?}\n");
    let config = file("quic.toml", &text);
    assert_fails(&run(&["check-config", &config]), 2, "QUIC needs tls_key");
}

/// The running agents take new certificates. `renewed_certificate_interrupts_nothing` of
/// `swim-quic` shows that connections stay open.
#[test]
fn renewed_certificate_needs_no_restart() {
    let authority = Authority::new("renewed");
    let a = authority.start("web-1", &[]);
    let b = authority.start("web-2", &["--join", &a.gossip.to_string()]);
    a.until_states("web-1:alive web-2:alive");
    for agent in [&a, &b] {
        authority.tls(&["issue", &agent.name, "--renew", "--days", "5"]);
        agent.process.signal(Signal::HUP);
        agent.until_log("the certificate expires in 4 days");
    }
    let c = authority.start("web-3", &["--join", &b.gossip.to_string()]);
    for agent in [&a, &b, &c] {
        agent.until_states("web-1:alive web-2:alive web-3:alive");
    }
    fs::write(authority.path("web-1.pem"), "damaged").unwrap();
    a.process.signal(Signal::HUP);
    a.until_log("SIGHUP: nothing was changed: ");
    b.until_states("web-1:alive web-2:alive web-3:alive");
    let key = fs::read_to_string(authority.path("web-1.key")).unwrap();
    let secret = key.lines().nth(1).unwrap();
    assert!(!a.process.stderr().contains(secret), "the log has the key");
}

/// Each agent is restarted once, and then changes its mode by SIGHUP.
///
/// From the step to `send` on, pings wait for a handshake, which a busy machine can delay beyond
/// the probe timeout. So `swim-quic` tests on virtual time that no member is suspected.
#[test]
fn running_cluster_changes_to_quic() {
    change_to_quic("change", &[]);
}

#[test]
fn encrypted_cluster_changes_to_quic() {
    let keyring = directory("change-keys").join("ring");
    let keyring = keyring.to_str().unwrap();
    assert!(run(&["keygen", "--out", keyring]).status.success());
    change_to_quic("change-encrypted", &["--keyring-file", keyring]);
}

fn change_to_quic(test: &str, flags: &[&str]) {
    let authority = Authority::new(test);
    let names = ["web-1", "web-2", "web-3"];
    let everybody = "web-1:alive web-2:alive web-3:alive";
    let config = |name: &str, mode: &str| {
        let text = format!(
            "transport = \"quic\"\ntls_mode = \"{mode}\"\ntls_ca = {}\ntls_cert = {}\ntls_key = {}\n",
            toml_string(authority.path("ca.pem")),
            toml_string(authority.path(&format!("{name}.pem"))),
            toml_string(authority.path(&format!("{name}.key"))),
        );
        file(&format!("{test}-{name}.toml"), &(text + LONG_SUSPICIONS))
    };
    let mut agents: Vec<Agent> = Vec::new();
    for name in names {
        let seeds: Vec<String> = agents.iter().map(|agent| agent.gossip.to_string()).collect();
        let join: Vec<&str> = seeds.iter().flat_map(|seed| ["--join", seed]).collect();
        agents.push(Agent::start(name, &[&join, flags].concat()));
    }
    for agent in &agents {
        agent.until_states(everybody);
    }
    for place in 0..agents.len() {
        let name = names[place];
        authority.tls(&["issue", name]);
        let address = agents[place].gossip.to_string();
        let seed = agents[(place + 1) % names.len()].gossip.to_string();
        agents[place].ok(&["leave"]);
        agents[place].process.wait();
        let config = config(name, "accept");
        let more = ["--bind", &address, "--join", &seed, "--config", &config];
        agents[place] = Agent::start(name, &[&more, flags].concat());
        for agent in &agents {
            agent.until_states(everybody);
        }
    }
    for mode in ["send", "require"] {
        for agent in &agents {
            config(&agent.name, mode);
            agent.process.signal(Signal::HUP);
            agent.until_log(&format!("TLS mode is {mode}"));
        }
        for agent in &agents {
            assert!(agent.ok(&["query", "ping", "--timeout", "60s"]).contains("3 acks"));
        }
    }
    for agent in &agents {
        let log = agent.process.stderr();
        assert!(!log.contains("rejected"), "{log}");
        agent.until_states(everybody);
    }
}
