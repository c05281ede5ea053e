//! Tests of the settings that need no process.

use std::time::Duration;

use swim_cluster::access::RateLimits;
use swim_cluster::kv::Limits;
use swim_cluster::swim_core::Mechanisms;

use super::*;

fn load(text: &str) -> Result<Loaded, Rejected> {
    load_text(text)
}

fn settings(text: &str) -> Settings {
    load(text).unwrap().settings
}

/// Checks that the errors of a file begin with these texts, and that there are no others.
#[track_caller]
fn assert_errors(text: &str, expected: &[&str]) {
    let report = load(text).expect_err("the file is invalid").report;
    let lines = report.lines(report.errors());
    assert_eq!(lines.len(), expected.len(), "{lines:#?}");
    for (line, start) in lines.iter().zip(expected) {
        assert!(line.starts_with(start), "{line:?} does not begin with {start:?}");
    }
}

#[test]
fn defaults_are_those_of_the_library() {
    let settings = settings("");
    assert_eq!(settings.rate_limits(), RateLimits::default());
    assert_eq!(settings.kv_limits(), Limits::default());
    assert_eq!(settings.options().mechanisms, Mechanisms::all());
    let library = swim_cluster::Node::builder().requests(false);
    assert_eq!(format!("{:?}", settings.node()), format!("{library:?}"));
}

#[test]
fn toml_is_not_taken_for_hcl() {
    settings("event_handlers = [{command = '''\ntrue\ncheck {a,b}\n'''}]");
    assert_errors("name = 'a'\ndatacenter = 'x'", &[":2: datacenter: unknown field"]);
}

#[test]
#[cfg(unix)]
fn lists_of_http_addresses_are_unambiguous() {
    assert_eq!(settings("http_addr = 'unix:/a.sock,127.0.0.1'").http_addr.len(), 2);
    assert_eq!(settings("http_addr = 'unix:/a,b.sock'").http_addr.len(), 1);
    assert_errors("http_addr = []", &[":1: http_addr = []: expected at least one"]);
    assert_errors("http_addr = ['unix:/a', 'unix:/a']", &[":1: http_addr"]);
}

#[test]
#[cfg(feature = "catalog")]
fn ipv6_wildcard_covers_ipv4_of_its_port() {
    let is_dual = std::fs::read("/proc/sys/net/ipv6/bindv6only").is_ok_and(|it| it == b"0\n");
    let addresses = settings("dns_listen = ['0.0.0.0', '[::]', '0.0.0.0:53']").dns_listen;
    assert_eq!(addresses.len(), if is_dual { 2 } else { 3 });
}

#[test]
fn all_keys_are_parsed() {
    let text = ALL_KEYS;
    let is_local = |line: &&str| !line.contains("_file") && !line.starts_with("sealing");
    let lines: Vec<_> = text.lines().filter(is_local).collect();
    let all = settings(&lines.join("\n"));
    let changed =
        [all.changes_to_apply(&settings("")), all.changes_for_restart(&settings(""))].concat();
    let (top, _) = text.split_once("[metadata]").unwrap();
    let protocol = text.split_once("[protocol]").unwrap().1.split_once("[[").unwrap().0;
    for (prefix, part) in [("", top), ("protocol.", protocol)] {
        for (key, _) in part.lines().filter(is_local).filter_map(|line| line.split_once(" = ")) {
            assert!(changed.contains(&format!("{prefix}{key}")), "{key} has no effect");
        }
    }
    assert_eq!((all.name.as_deref(), all.max_members), (Some("node-1"), 1_000));
    assert_eq!(all.failed_retention, Duration::from_secs(48 * 3_600));
    let rates = all.rate_limits();
    assert_eq!((rates.unknown_peer_datagrams, rates.unknown_peer_streams), (200, 50));
    assert_eq!(all.metadata["role"], "web");
    let handlers = all.handlers().into_iter().map(|it| (it.command, it.timeout.as_secs()));
    let expected = [("/usr/local/bin/deploy".to_owned(), 300), ("logger swim".to_owned(), 30)];
    assert_eq!(Vec::from_iter(handlers), expected);
    assert_eq!(all.options().gossip.base.probe_interval, 900);
    assert_eq!(all.options().mechanisms, Mechanisms::lifeguard());
}

#[test]
fn every_key_rejects_a_value_of_another_type() {
    let keys = TABLE.all().into_iter().filter(|it| !it.is_flag_only).map(|it| it.key.to_owned());
    for key in keys.chain(TUNABLES.iter().map(|it| format!("protocol.{}", it.key))) {
        assert_errors(&format!("\n{key} = 1.5"), &[&format!(":2: {key}")]);
    }
}

#[test]
fn invalid_value_is_reported_with_its_key() {
    for line in [
        "bind = \"localhost\"",
        "http_addr = \"nowhere\"",
        "dns_server = \"localhost\"",
        "profile = \"moon\"",
        "failed_retention = \"721h\"",
        "tolerate_pause = \"25h\"",
        "tolerate_pause = 5",
        "unready_when_isolated = 1",
        "unknown_peer_streams = -1",
        "member_datagrams = 5_000_000_000",
        "kv_member_limit = \"4MiB\"",
        "kv_total_limit = 0",
        "data_dir = \"\"",
        "data_dir = \"C:\\temp\"",
        "protocol.fanout = -1",
        "metadata.role = 3",
    ] {
        assert_errors(line, &[&format!(":1: {line}: ")]);
    }
}

#[test]
fn element_of_a_list_has_its_own_line() {
    let text = "join = [\n  \"a:0\",\n  \"localhost\",\n  7,\n]";
    assert_errors(text, &[":2: join = \"a:0\": expected", ":4: join = 7: expected"]);
}

#[test]
fn misspelled_key_gets_a_suggestion() {
    assert_errors("bnd = 1", &[":1: bnd: unknown field `bnd`: did you mean `bind`?"]);
    assert_errors(
        "Log-Level = 1",
        &[":1: Log-Level: unknown field `Log-Level`: did you mean `log_l"],
    );
    assert_errors(
        "config = \"x\"",
        &[":1: config: unknown field `config`: only the flag --config"],
    );
}

#[test]
fn line_ends_do_not_change_values() {
    let text =
        "[metadata]\nnote = '''\na\nb'''\n[[event_handlers]]\ncommand = \"\"\"\ntrue\ntrue\"\"\"\n";
    let saved = settings(&text.replace('\n', "\r\n"));
    assert_eq!(saved.metadata["note"], "a\nb");
    assert_eq!(saved.handlers()[0].command, "true\ntrue");
}

#[test]
fn listeners_and_seeds_have_default_ports() {
    let text = "bind = \"::1\"\nhttp_addr = \"127.0.0.2\"\ndns_server = \"127.0.0.53\"\n\
                advertise = \"10.0.0.1\"\njoin = \"a, _b._udp.example\"\nallow_plaintext = true";
    let settings = settings(text);
    assert_eq!(settings.bind.unwrap().address().unwrap().to_string(), "[::1]:7946");
    assert_eq!(settings.http_addr[0].to_string(), "127.0.0.2:7373");
    assert_eq!(settings.dns_server.unwrap().port(), 53);
    assert_eq!(settings.advertise.unwrap(), "10.0.0.1");
    assert_eq!(settings.join, ["a:7946", "_b._udp.example"]);
}

#[test]
fn two_listeners_cannot_have_one_port() {
    let text = "bind = \"127.0.0.1:7373\"";
    assert_errors(text, &[&format!(":1: {text}: http_addr (127.0.0.1:7373) and bind")]);
    assert_errors("http_addr = \"127.0.0.1:7946\"", &[":1: http_addr = "]);
    settings("bind = \"127.0.0.2:7373\"");
    settings("bind = \"127.0.0.1:0\"\nhttp_addr = \"127.0.0.1:0\"");
}

#[test]
fn invalid_value_causes_no_contradiction() {
    assert_errors("profile = 'x'\n[protocol]\nprobe_timeout = 2000", &[":1: profile"]);
    assert_errors("[protocol]\nprobe_interval = 'x'\nprobe_timeout = 2000", &[":2: protocol."]);
}

#[test]
fn variables_of_others_are_no_settings() {
    let names: Vec<_> = TABLE.all().into_iter().filter_map(|it| it.variable.as_deref()).collect();
    assert!(names.len() > 25 && names.contains(&"SWIM_JOIN"), "{names:?}");
    for name in names {
        // Kubernetes sets these for a service named swim, or swim-NAME.
        assert!(!name.ends_with("_PORT") && !name.contains("_PORT_"), "{name}");
        assert!(!name.ends_with("_SERVICE_HOST"), "{name}");
        // Commands read these.
        assert!(!["SWIM_HTTP_ADDR", "SWIM_TOKEN_FILE"].contains(&name), "{name}");
        // Event handlers get these.
        assert!(!["SWIM_EVENT", "SWIM_SELF_NAME"].contains(&name), "{name}");
        for prefix in ["SWIM_META_", "SWIM_USER_", "SWIM_QUERY_"] {
            assert!(!name.starts_with(prefix), "{name}");
        }
    }
}

#[cfg(feature = "catalog")]
mod services {
    use super::*;

    const WEB: &str = "[[services]]\nname = \"web\"\nport = 80\n";

    #[test]
    fn listeners_have_the_ports_of_consul() {
        let settings = settings("dns_listen = \"127.0.0.1\"\nconsul_listen = \"[::1]\"");
        assert_eq!(settings.dns_listen[0].port(), 8600);
        assert_eq!(settings.consul_listen[0].port(), 8500);
    }

    #[test]
    fn every_error_has_its_line_and_key() {
        let text = "[[services]]\nname = \"a b\"\nport = \"80\"\nwieght = 2\n\
                    [services.metadata]\nteam = 3\n\"\" = \"x\"\n\
                    [[services.checks]]\ntcp = \"host\"\ninterval = 5\ntags = []\n\
                    [[services.checks]]\nfailures = 0\n\
                    [[services]]\nid = \"a b\"\nweight = 0\nchecks = 1\n";
        let expected = [
            ":2: services[0].name = \"a b\": the name",
            ":3: services[0].port = \"80\": expected a whole number from 1 to 65535",
            ":4: services[0].wieght: unknown field `wieght`: did you mean `weight`?",
            ":6: services[0].metadata.team = 3: expected a string",
            ":7: services[0].metadata. = \"x\": the metadata has",
            ":9: services[0].checks[0].tcp = \"host\": a TCP check needs",
            ":10: services[0].checks[0].interval = 5: expected a time",
            ":11: services[0].checks[0].tags: this key belongs to the service",
            ":12: services[0].checks[1]: a check has exactly one of",
            ":13: services[0].checks[1].failures = 0: the thresholds",
            ":14: services[1].name: a service needs a name",
            ":15: services[1].id = \"a b\": two services have this ID",
            ":16: services[1].weight = 0: ",
            ":17: services[1].checks: expected tables, [[services.checks]]",
        ];
        assert_errors(text, &expected);
    }

    #[test]
    fn conflict_in_a_check_names_its_key() {
        for (keys, expected) in [
            ("tcp = 'a:1'\nmethod = 'GET'", ":6: services[0].checks[0].method = 'GET': only"),
            ("http = 'http://a'\ntls_ca_file = 'a'", ":6: services[0].checks[0].tls_ca_file"),
            ("http = 1\nmethod = 'GET'", ":5: services[0].checks[0].http: expected"),
            ("method = 'GET'", ":4: services[0].checks[0]: a check has exactly one"),
            ("tcp = 'a:1'\ntls_ca_file = 'a'\ntcp_use_tls = 1", ":7: services[0].checks[0].tcp_"),
            (
                "tcp = 'a:1'\ntls_ca_file = 'a'\ntcp_use_tsl = true",
                ":7: services[0].checks[0].tcp_",
            ),
        ] {
            assert_errors(&format!("{WEB}[[services.checks]]\n{keys}"), &[expected]);
        }
    }

    #[test]
    fn odd_numbers_and_tags_have_their_lines() {
        let text =
            format!("{WEB}id = inf\nweight = 99999999999999999999999\ntags = [\n'a',\n'',\n]");
        assert_errors(
            &text,
            &[":4: services[0].id", ":5: services[0].weight", ":8: services[0].tags"],
        );
    }

    #[test]
    fn setting_below_any_table_is_noticed() {
        for table in ["", "[services.metadata]\n", "[[services.checks]]\nttl = \"1s\"\n"] {
            for line in
                ["keyring_file = \"k\"", "tls_ca = \"ca.pem\"", "max_members = 9", "join = []"]
            {
                let report = load(&format!("{WEB}{table}{line}")).unwrap_err().report;
                let [error] = report.errors() else { panic!("{report:?}") };
                assert!(error.error.contains("above the first [table]"), "{error:?}");
                assert_eq!(error.place.line, 4 + table.lines().count());
            }
        }
    }

    #[test]
    fn metadata_may_have_the_name_of_a_setting() {
        let loaded = load(&format!("{WEB}[services.metadata]\ntransport = \"grpc\"")).unwrap();
        assert_eq!(loaded.settings.services[0].metadata["transport"], "grpc");
        assert!(loaded.warnings[0].starts_with(":5: services[0].metadata.transport: "));
        for line in ["tls_ca = 'internal'", "keyring-file = 'k'", "encrypt = 'k'"] {
            assert_eq!(
                load(&format!("{WEB}[services.metadata]\n{line}")).unwrap().warnings.len(),
                1
            );
        }
        let loaded = load(&format!("{WEB}metadata = {{ keyring_file = \"k\" }}")).unwrap();
        assert_eq!((loaded.settings.services[0].metadata.len(), loaded.warnings.len()), (1, 0));
    }

    #[test]
    fn command_and_url_are_not_shown() {
        let text = format!(
            "{WEB}checks = [{{ http = \"ftp://a?secret\" }}, {{ command = [\"secret\"] }}]"
        );
        let report = load(&text).unwrap_err().report;
        assert_eq!(report.error_count(), 2);
        assert!(!report.lines(report.errors()).concat().contains("secret"), "{report:?}");
    }
}

#[test]
fn tables_count_as_several_values() {
    let count = document::count_values;
    assert_eq!(count("a = 'b.c, {[' # d.e\nf = [1, 2]"), 4);
    assert_eq!([count("a.b.c = 1"), count("a = {b = {}}"), count(" [a]\n[[b.c]]")], [11, 12, 16]);
}

#[test]
fn configuration_with_too_many_tables_is_refused() {
    let path = std::env::temp_dir().join(format!("swim-tables-{}.toml", std::process::id()));
    std::fs::write(&path, "a.".repeat(130_000)).unwrap();
    let mut report = Report::default();
    assert!(files::read(std::slice::from_ref(&path), &mut report).is_empty());
    std::fs::remove_file(path).unwrap();
    assert!(report.errors()[0].error.contains("the limit of 600000 values"));
}
