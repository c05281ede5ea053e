use super::hosts::*;
use super::*;
use crate::discovery::Lookup;

/// Returns the lookups of seeds such as `10.0.0.1`, `name=10.0.0.1,10.0.0.2` and `unknown=`.
fn seeds(all: &[&str]) -> Vec<Lookup> {
    let look_up = |seed: &&str| match seed.split_once('=') {
        None => Lookup::new(&at(&[seed])[0].to_string(), Ok(at(&[seed]))),
        Some((name, "")) => Lookup::new(&format!("{name}:7946"), Err("no such name".to_owned())),
        Some((name, ips)) => {
            Lookup::new(&format!("{name}:7946"), Ok(at(&Vec::from_iter(ips.split(',')))))
        }
    };
    all.iter().map(look_up).collect()
}

fn at(ips: &[&str]) -> Vec<SocketAddr> {
    ips.iter().map(|it| (ip(it), 7946).into()).collect()
}

/// Returns the facts of a start with the setting `bind`.
fn start(bind: &str, all: &[&str]) -> Facts {
    let scope = match (bind.parse(), bind.parse()) {
        _ if bind.is_empty() => Scope::Unset,
        (Ok(any), _) => Scope::Wildcard(any),
        (_, Ok(network)) => Scope::Network(network),
        _ => Scope::Interface(bind.to_owned()),
    };
    Facts { scope, seeds: seeds(all), can_wait_for_ipv4: true, ..Facts::default() }
}

/// Returns the facts of a node that nobody has reached for a while.
fn provisional(current: &str, facts: Facts) -> Facts {
    let current = Some(ip(current));
    Facts { current, first: current, can_wait_for_ipv4: false, ..facts }
}

fn after_loss(lost: &str, members: &[&str], facts: Facts) -> Facts {
    let (remembered, former) = (at(members), vec![ip(lost)]);
    Facts { lost: Some(ip(lost)), former, remembered, ..provisional(lost, facts) }
}

fn chosen(lines: &[&str], facts: &Facts) -> String {
    match choose(facts, &host(lines)).unwrap() {
        Choice::Take(ip, _) => ip.to_string(),
        Choice::Stay | Choice::Wait(_) => "none".to_owned(),
    }
}

#[track_caller]
fn assert_waits(lines: &[&str], facts: &Facts, awaited: Awaited) {
    assert_eq!(choose(facts, &host(lines)), Ok(Choice::Wait(awaited)));
}

#[test]
fn real_hosts_start_at_their_usual_address() {
    for (lines, bind, all, expected) in [
        (CLOUD, "", &["10.128.0.9"][..], "10.128.0.5"),
        (CLOUD, "", &["198.51.100.1"], "10.128.0.5"),
        (CLOUD, "", &["seeds=10.128.0.5"], "10.128.0.5"),
        (CLOUD, "", &[], "none"),
        (CLOUD, "", &["127.0.0.1", "own=127.0.1.1"], "none"),
        (PUBLIC_ONLY, "", &["198.51.100.1"], "203.0.113.7"),
        (PUBLIC_ONLY, "", &["10.0.0.1"], "203.0.113.7"),
        (PUBLIC_ONLY, "", &["seeds=2001:db8::1,198.51.100.1"], "203.0.113.7"),
        (PUBLIC_ONLY, "", &["2001:db8::1"], "2001:db8:7::1"),
        (PUBLIC_ONLY, "0.0.0.0", &["2001:db8::1"], "203.0.113.7"),
        (PUBLIC_ONLY, "::", &[], "2001:db8:7::1"),
        (DOCKER, "", &["192.168.1.9"], "192.168.1.5"),
        (DOCKER, "", &["unknown="], "192.168.1.5"),
        (DOCKER, "", &["172.17.0.2"], "172.17.0.1"),
        (DOCKER, "0.0.0.0", &[], "192.168.1.5"),
        (DOCKER, "::", &[], "192.168.1.5"),
        (KEEPALIVED, "", &["floating=10.1.0.100", "10.1.0.6"], "10.1.0.5"),
        (KEEPALIVED, "", &["10.1.0.100"], "10.1.0.100"),
        (KEEPALIVED, "", &["own=10.1.0.100"], "10.1.0.100"),
        (KEEPALIVED, "", &["10.1.0.5", "10.7.0.1"], "192.168.1.5"),
        (WIREGUARD, "", &["10.8.0.1"], "10.8.0.2"),
        (WIREGUARD, "", &["10.8.0.2"], "10.8.0.2"),
        (WIREGUARD, "", &["10.7.0.1", "10.8.0.1"], "203.0.113.7"),
        (LAPTOP, "", &["192.168.1.9"], "192.168.1.20"),
        (LAPTOP, "", &["100.101.0.1"], "100.101.0.2"),
        (IPV6_ONLY, "", &["2001:db8::1"], "2001:db8:5::5"),
        (IPV6_ONLY, "", &["unknown="], "none"),
        (IPV6_ONLY, "0.0.0.0", &[], "none"),
        (IPV6_ONLY, "::", &["seeds=2001:db8::1,198.51.100.1"], "2001:db8:5::5"),
        (&["dns0 192.0.2.53/32", "eth0 169.254.0.2/16"], "", &["10.0.0.1"], "none"),
    ] {
        assert_eq!(chosen(lines, &start(bind, all)), expected, "{lines:?} {all:?}");
    }
}

#[test]
fn provisional_address_follows_the_seeds() {
    let allow = ["10.8.0.0/24".parse().unwrap()];
    for (lines, current, all, live, allow, expected) in [
        (DOCKER, "172.17.0.1", &["192.168.1.9"][..], &[][..], &[][..], "192.168.1.5"),
        (KEEPALIVED, "192.168.1.5", &["10.7.0.1", "10.1.0.6"], &[], &[], "10.1.0.5"),
        (KEEPALIVED, "10.1.0.5", &["10.1.0.6", "10.7.0.1"], &["10.7.0.1"], &[], "192.168.1.5"),
        (KEEPALIVED, "192.168.1.5", &["floating=10.1.0.100"], &[], &[], "10.1.0.5"),
        (KEEPALIVED, "10.1.0.5", &["seeds=192.168.1.6,10.1.0.6"], &[], &[], "10.1.0.5"),
        (PUBLIC_ONLY, "127.0.0.1", &["10.0.0.1"], &[], &[], "none"),
        (PUBLIC_ONLY, "127.0.0.1", &["198.51.100.1"], &[], &[], "203.0.113.7"),
        (PUBLIC_ONLY, "127.0.0.1", &["seeds=203.0.113.7"], &[], &[], "203.0.113.7"),
        (WIREGUARD, "127.0.0.1", &["198.51.100.1", "10.8.0.1"], &[], &allow, "10.8.0.2"),
        (WIREGUARD, "127.0.0.1", &["localhost=127.0.0.1"], &["10.8.0.1"], &[], "none"),
    ] {
        let facts = Facts { allow: allow.to_vec(), live: at(live), ..start("", all) };
        assert_eq!(chosen(lines, &provisional(current, facts)), expected, "{all:?}");
    }
}

#[test]
fn lost_address_is_replaced_by_the_route_to_members() {
    for (lines, lost, members, expected) in [
        (DOCKER, "192.168.1.4", &["192.168.1.9"][..], "192.168.1.5"),
        (&["docker0 172.17.0.1/16"], "192.168.1.5", &["192.168.1.9"], "none"),
        (PUBLIC_ONLY, "203.0.113.6", &["10.0.0.1"], "203.0.113.7"),
    ] {
        assert_eq!(chosen(lines, &after_loss(lost, members, start("", &[]))), expected, "{lost}");
    }
}

#[test]
fn each_choice_names_its_rule() {
    let peer = at(&["10.1.0.6"])[0];
    let with_member = |facts| Facts { remembered: vec![peer], ..facts };
    for (facts, expected, rule) in [
        (Facts { live: vec![peer], ..start("", &["10.1.0.6"]) }, "10.1.0.5", Rule::LiveSeed(peer)),
        (start("", &["10.1.0.6"]), "10.1.0.5", Rule::Seed(peer)),
        (start("", &["10.1.0.5"]), "10.1.0.5", Rule::OwnSeed),
        (start("", &["floating=10.1.0.100"]), "10.1.0.5", Rule::BesideSeed(ip("10.1.0.100"))),
        (with_member(start("", &["unknown="])), "10.1.0.5", Rule::Member(peer)),
        (with_member(start("0.0.0.0", &[])), "192.168.1.5", Rule::DefaultRoute),
        (start("eth1", &[]), "10.1.0.5", Rule::Any),
    ] {
        assert_eq!(choose(&facts, &host(KEEPALIVED)), Ok(Choice::Take(ip(expected), rule)));
    }
}

#[test]
fn dropped_vpn_opens_no_public_port() {
    let without_vpn = &[WIREGUARD[0], WIREGUARD[2]];
    let dropped = |bind, member| after_loss("10.8.0.2", &[member], start(bind, &["10.8.0.1"]));
    assert_waits(without_vpn, &dropped("", "10.8.0.1"), Awaited::Private);
    assert_waits(without_vpn, &dropped("0.0.0.0", "10.8.0.1"), Awaited::Private);
    assert_eq!(chosen(without_vpn, &dropped("", "198.51.100.1")), "203.0.113.7");
    assert_waits(without_vpn, &dropped("wg0", "198.51.100.1"), Awaited::NamedScope);
    let strict = Facts { allow: vec!["10.8.0.0/24".parse().unwrap()], ..dropped("", "10.8.0.1") };
    assert_waits(without_vpn, &strict, Awaited::Allowed(ip("203.0.113.7")));
}

#[test]
fn final_address_gives_way_only_to_a_former_one() {
    let moved = |former, member| Facts {
        is_final: true,
        former: vec![ip(former)],
        live: at(&[member]),
        ..provisional("192.168.1.20", start("", &[]))
    };
    assert_eq!(chosen(LAPTOP, &moved("100.101.0.2", "100.101.0.1")), "100.101.0.2");
    assert_eq!(chosen(LAPTOP, &moved("192.168.1.21", "192.168.1.9")), "192.168.1.21");
    assert_eq!(chosen(LAPTOP, &moved("100.101.0.9", "100.101.0.1")), "none");
    let unplugged = [LAPTOP[0], "wlp0 192.168.1.21/24 down"];
    assert_eq!(chosen(&unplugged, &moved("192.168.1.21", "192.168.1.9")), "none");
    // The members have left the VPN meanwhile.
    assert_eq!(chosen(LAPTOP, &moved("100.101.0.2", "192.168.1.9")), "none");
}

#[test]
fn lasting_ipv6_address_comes_first() {
    for (bind, all, expected) in [
        ("", &["fd00::1"][..], "fd00::5"),
        ("", &["fd00::1", "fd00::2"], "fd00::2"),
        ("::", &[], "fd00::5"),
        ("eth0", &[], "fd00::5"),
    ] {
        assert_eq!(chosen(IPV6_PRIVACY, &start(bind, all)), expected, "{bind} {all:?}");
    }
    assert_eq!(chosen(&IPV6_PRIVACY[..1], &start("", &["fd00::1"])), "fd00::abcd");
}

#[test]
fn new_node_gives_dhcp_some_time() {
    let before_dhcp = &["docker0 172.17.0.1/16", "eth0 fd00::2/64"];
    let facts = |bind| start(bind, &["seeds=fd00::1,10.0.0.1"]);
    assert_waits(before_dhcp, &facts(""), Awaited::Ipv4);
    assert_waits(before_dhcp, &facts("eth0"), Awaited::Ipv4);
    assert_waits(before_dhcp, &after_loss("10.0.0.2", &["10.0.0.1"], facts("")), Awaited::Ipv4);
    let known = Facts { remembered: at(&["fd00::1"]), ..facts("") };
    for facts in [provisional("127.0.0.1", facts("")), known, facts("::"), facts("fd00::/64")] {
        assert_eq!(chosen(before_dhcp, &facts), "fd00::2", "{facts:?}");
    }
}

#[test]
fn unknown_seed_leaves_no_ipv6_host_waiting() {
    let facts = provisional("127.0.0.1", start("", &["own="]));
    assert_eq!(chosen(IPV6_PRIVACY, &facts), "fd00::5");
}

#[test]
fn bind_confines_the_choice() {
    for (lines, bind, expected) in [
        (WIREGUARD, "wg0", "10.8.0.2"),
        (WIREGUARD, "10.8.0.0/16", "10.8.0.2"),
        (WIREGUARD, "0.0.0.0/0", "203.0.113.7"),
        (WIREGUARD, "wg1", "none"),
        (WIREGUARD, "10.9.0.0/16", "none"),
        (PUBLIC_ONLY, "eth0", "203.0.113.7"),
        (PUBLIC_ONLY, "2001:db8::/32", "2001:db8:7::1"),
        (IPV6_ONLY, "fe80::/64", "none"),
        (IPV6_ONLY, "0.0.0.0/0", "none"),
        (LAPTOP, "wlp0", "192.168.1.21"),
        (LAPTOP, "lo", "127.0.0.1"),
        (LAPTOP, "127.0.0.0/8", "127.0.0.1"),
    ] {
        for all in [&[][..], &["192.168.1.9"]] {
            assert_eq!(chosen(lines, &start(bind, all)), expected, "{bind} {all:?}");
        }
    }
}

#[test]
fn floating_and_unplugged_addresses_come_last() {
    let lines = ["eth1 10.2.0.2/24 down", "eth0 10.1.0.100/32", "eth0 10.1.0.5/24"];
    for bind in ["eth0", "10.0.0.0/8"] {
        assert_eq!(chosen(&lines, &start(bind, &[])), "10.1.0.5", "{bind}");
    }
}

#[test]
fn named_seed_stays_in_its_own_network() {
    let lines = ["eth0 192.168.50.1/24", "eth0 10.9.0.5/24", "eth0 10.9.0.1/24"];
    let facts = start("", &["seed=10.9.0.1"]);
    assert_eq!(chosen(&lines, &facts), "10.9.0.5");
    assert_eq!(chosen(&[&lines[..], &["0.0.0.0/0 from 10.9.0.1"]].concat(), &facts), "10.9.0.1");
}

#[test]
fn link_local_seed_chooses_its_interface() {
    let scope = host(LAPTOP).find(ip("192.168.1.21")).and_then(|it| it.index).unwrap();
    let seed = format!("[fe80::1%{scope}]:7946");
    let seeds = vec![Lookup::new(&seed, Ok(vec![seed.parse().unwrap()]))];
    assert_eq!(chosen(LAPTOP, &Facts { seeds, ..start("", &[]) }), "192.168.1.21");
}

#[test]
fn hidden_interfaces_leave_the_route() {
    let sandbox = Host { addresses: Vec::new(), ..host(DOCKER) };
    let choice = choose(&start("", &["192.168.1.9"]), &sandbox);
    assert!(matches!(choice, Ok(Choice::Take(own, _)) if own == ip("192.168.1.5")), "{choice:?}");
}
