//! Tests of the tips for everyday mistakes, many of them habits from Serf and Consul.

use crate::common::{assert_fails, run, stderr};

fn tip(line: &str) -> Option<String> {
    let output = run(&line.split(' ').collect::<Vec<_>>());
    assert_fails(&output, 2, "");
    stderr(&output).split_once("tip: ").map(|(_, tip)| tip.to_owned())
}

#[test]
fn words_of_serf_and_consul_are_translated() {
    for (line, expected) in [
        ("tags -set a=b", "use `swim meta`"),
        ("keyring -list", "use `swim keys`"),
        ("stop", "use `swim leave`"),
        ("members -status=failed", "use --state"),
        ("members -status=alive", "--state alive,suspect"),
        ("agent -domain=consul", "use --dns-domain"),
        ("agent -client=0.0.0.0", "use --consul-listen"),
        ("members --state leaving", "'left'"),
        ("members list --tag role=db", "use --meta 'K=^REGEX$'"),
        ("members web-1", "swim info NAME"),
        ("members --json", "use --format json"),
        ("info -rpc-addr=x", "use --http-addr"),
        ("leave web-1", "swim force-leave"),
        ("event -name=deploy", "give NAME without a flag"),
        ("members -name=web-1", "--name '^REGEX$'"),
        ("query -node a q", "use --member NAME"),
        ("query -timeout 1s q", "two dashes: --timeout"),
        ("keys -list", "use `swim keys list`"),
        ("keys -remove=x", "swim keys r"),
        ("meta get role", "use `swim meta list`"),
        ("meta -delete role", "use `swim meta rm`"),
        ("kv --format json put a b", "swim kv set"),
        ("kv get a", "swim kv get MEMBER KEY"),
    ] {
        let tip = tip(line);
        assert!(tip.as_ref().is_some_and(|tip| tip.contains(expected)), "{line}: {tip:?}");
    }
}

#[test]
fn typing_errors_get_the_similar_word() {
    for (line, expected) in [
        ("membres", "'members'"),
        ("members lsit", "'list'"),
        ("members --wacth", "'--watch'"),
        ("members --state suspected", "'suspect'"),
        ("event deploy -5", "'-- -5'"),
        ("--format json members", "--format' exists"),
    ] {
        let tip = tip(line);
        assert!(tip.as_ref().is_some_and(|tip| tip.contains(expected)), "{line}: {tip:?}");
    }
}

#[test]
fn unrelated_words_get_no_tip() {
    for line in [
        "logs",
        "-v",
        "ready --wait",
        "members -segment",
        "kv rm --force a",
        "agent --retry-join-wan x",
    ] {
        assert_eq!(tip(line), None, "{line}");
    }
}

#[test]
fn missing_subcommand_lists_no_aliases() {
    assert_fails(
        &run(&["keys", "--format=json"]),
        2,
        "[subcommands: list, install, use, rm, help]",
    );
}
