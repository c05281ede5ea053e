use super::hosts::*;
use super::*;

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

fn chosen(lines: &[&str], bound: &str, all: &[&str], occasion: Occasion<'_>) -> String {
    let facts = Facts { bound: bound.parse().ok(), seeds: &seeds(all), occasion };
    choose(&facts, &host(lines)).unwrap().map_or("none".to_owned(), |ip| ip.to_string())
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
        assert_eq!(chosen(lines, bind, all, Occasion::Start), expected, "{lines:?} {all:?}");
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
        let node = Provisional { current: ip(current), first: ip(current), allow, live: &at(live) };
        assert_eq!(chosen(lines, current, all, Occasion::Provisional(node)), expected, "{all:?}");
    }
}

#[test]
fn lost_address_is_replaced_by_the_route_to_members() {
    for (lines, lost, members, expected) in [
        (DOCKER, "192.168.1.4", &["192.168.1.9"][..], "192.168.1.5"),
        (&["docker0 172.17.0.1/16"], "192.168.1.5", &["192.168.1.9"], "none"),
        (PUBLIC_ONLY, "203.0.113.6", &["10.0.0.1"], "203.0.113.7"),
    ] {
        assert_eq!(chosen(lines, lost, &[], Occasion::Loss(&at(members))), expected, "{lost}");
    }
}
