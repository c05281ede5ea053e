#!/usr/bin/env python3
"""Starts agents before their network, and checks their addresses: late_network.py SWIM [CASE...]

Each case has two hosts in network namespaces. The late one begins without an address.
"""

from __future__ import annotations

import json
import sys
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import LOOPBACK, Agent, Failure, Lab, Network, sandbox, seconds_until, wait

PEER, LATE, BRIDGE, PUBLIC = "10.77.0.1", "10.77.0.2", "172.17.0.1", "203.0.113.7"
LOCAL, WILDCARD = "127.0.0.1", "0.0.0.0:7946"
# Seconds in which an agent checks its routes several times.
QUIET = 3


class Site:
    """The agents `peer` and `late`, not started yet. Only `peer` has an address and `--bind`."""

    def __init__(self, lab: Lab, network: Network) -> None:
        bridge = f"lan{len(network.hosts)}"
        self.lab = lab
        self.peer = lab.agent("peer", host=network.host(PEER, bridge))
        self.late = lab.agent("late", host=network.host(LATE, bridge))
        self.late.bind = None
        self.ip("address flush dev eth0")

    def ip(self, *commands: str) -> None:
        self.late.host.run("ip -batch -", "\n".join(commands) + "\n")

    def add_dead_end(self, ip: str, is_default: bool = False) -> None:
        """Gives the late host an interface that leads to no other host."""
        self.ip("link add other up type veth peer name end", "link set end up")
        self.ip(f"address add {ip}/24 dev other")
        if is_default:
            self.ip("route add default dev other")

    def connect(self) -> None:
        self.ip(f"address add {LATE}/16 dev eth0")

    def address(self, seen_by: Agent) -> str | None:
        member = seen_by.members().get("late")
        return member["address"] if member and member["state"] == "alive" else None

    def expect_stay(self, ip: str) -> None:
        if seconds_until(lambda: self.address(self.late) != f"{ip}:7946", QUIET, 0.5) is not None:
            raise Failure(f"the agent is at {self.address(self.late)}, not at {ip}")

    def expect_member(self, ip: str = LATE) -> None:
        wait(f"the peer lists {ip}", lambda: self.address(self.peer) == f"{ip}:7946", step=0.2)
        self.late.wait_for("ready")

    def expect_wait(self, awaited: str) -> None:
        wait(f"the agent waits for {awaited}", lambda: awaited in self.info("unready"), step=0.2)

    def info(self, key: str) -> str:
        return str(json.loads(self.late.swim("info", "--format", "json")).get(key))

    def join_late(self, first_ip: str, *flags: str) -> None:
        self.peer.start()
        self.late.start("--join", PEER, *flags)
        self.expect_stay(first_ip)
        self.connect()
        self.expect_member()

    def seed_late(self, *flags: str) -> None:
        self.late.start(*flags)
        self.connect()
        self.late.wait_for("ready")
        self.peer.start("--join", LATE)
        self.expect_member()


CASES: dict[str, Callable[[Site], None]] = {}


def case(function: Callable[[Site], None]) -> None:
    CASES[function.__name__] = function


HOSTS_LOCK = threading.Lock()


def add_name(name: str, ip: str, former_ip: str = "") -> None:
    """Changes the hosts file in place, because other cases read it meanwhile."""
    with HOSTS_LOCK, open("/etc/hosts", "r+") as hosts:
        text = hosts.read().replace(f"{former_ip} {name}\n", f"#{former_ip[1:]} {name}\n")
        hosts.seek(0)
        hosts.write(f"{text}{ip} {name}\n")


@case
def quic_leaves_loopback(site: Site) -> None:
    for agent in (site.peer, site.late):
        agent.flags += site.lab.quic_flags(agent.name)
    site.join_late(LOCAL)


@case
def wildcard_leaves_bridge_after_each_boot(site: Site) -> None:
    site.add_dead_end(BRIDGE)
    site.late.bind = WILDCARD
    site.late.flags += ["--data-dir", str(site.lab.folder / "data")]
    site.join_late(BRIDGE)
    site.ip("address flush dev eth0")
    site.late.end()
    site.late.start("--join", PEER)
    site.connect()
    site.expect_member()
    site.expect_stay(LATE)


@case
def agent_waits_for_allowed_network(site: Site) -> None:
    site.add_dead_end(PUBLIC, is_default=True)
    site.join_late(LOCAL, "--allow", "10.77.0.0/16")


@case
def socket_moves_to_advertised_address(site: Site) -> None:
    site.join_late(LATE, "--advertise", LATE)
    if "set `bind`" not in site.late.process.output():
        raise Failure("no warning names `bind`")


@case
def private_seed_opens_no_public_port(site: Site) -> None:
    site.late.start("--join", PEER)
    site.add_dead_end(PUBLIC, is_default=True)
    site.expect_stay(LOCAL)


@case
def lone_seed_takes_its_address(site: Site) -> None:
    site.seed_late("--join", LATE)


@case
def lone_named_seed_takes_its_address(site: Site) -> None:
    add_name("lone.test", LATE)
    site.add_dead_end(PUBLIC, is_default=True)
    site.seed_late("--join", "lone.test")


@case
def wildcard_without_seeds_leaves_bridge(site: Site) -> None:
    site.add_dead_end(BRIDGE)
    site.late.bind = WILDCARD
    site.seed_late()


@case
def wildcard_returns_to_its_public_address(site: Site) -> None:
    site.add_dead_end(PUBLIC, is_default=True)
    site.connect()
    site.late.bind = WILDCARD
    site.late.start()
    for device, ip in (("eth0", LATE), ("other", PUBLIC)):
        site.ip(f"route replace default dev {device}")
        wait(f"the agent is at {ip}", lambda: site.address(site.late) == f"{ip}:7946", step=0.2)


@case
def dummy_address_is_not_taken(site: Site) -> None:
    site.ip("address add 192.0.2.53/32 dev eth0")
    site.join_late(LOCAL)


@case
def dead_seed_hides_no_near_one(site: Site) -> None:
    site.add_dead_end("192.168.5.2", is_default=True)
    site.late.flags += ["--join", "10.7.0.1"]
    site.join_late("192.168.5.2")


@case
def both_hosts_leave_the_same_bridge(site: Site) -> None:
    agents = {PEER: site.peer, LATE: site.late}
    for agent in agents.values():
        agent.host.run("ip address flush dev eth0")
        agent.host.run(f"ip address add {BRIDGE}/32 dev eth0")
        agent.bind = WILDCARD
        agent.start("--join", f"{PEER},{LATE}")
    for ip, agent in agents.items():
        agent.host.run(f"ip address add {ip}/16 dev eth0")
    site.expect_member()
    site.peer.wait_for("ready")


@case
def late_name_leads_to_ipv6(site: Site) -> None:
    site.peer.host.run("ip address add fd00::1/64 dev eth0 nodad")
    site.peer.bind = "[fd00::1]:7946"
    site.peer.start()
    site.late.start("--join", "seed.test")
    site.ip("address add fd00::2/64 dev eth0")
    site.expect_stay(LOCAL)
    add_name("seed.test", "fd00::1")
    site.expect_member("[fd00::2]")


@case
def local_member_settles_nothing(site: Site) -> None:
    site.peer.start()
    site.late.start("--join", PEER)
    local = site.lab.agent("local", "--join", LOCAL, host=site.late.host)
    local.bind = local.http = f"{LOCAL}:0"
    local.start(until="ready")
    site.expect_stay(LOCAL)
    site.connect()
    site.expect_member()


@case
def reached_address_moves_only_when_lost(site: Site) -> None:
    site.join_late(LOCAL)
    site.ip("address add 10.77.0.3/24 dev eth0")
    site.expect_stay(LATE)
    site.ip(f"address delete {LATE}/16 dev eth0")
    site.expect_member("10.77.0.3")


@case
def given_address_stays(site: Site) -> None:
    site.add_dead_end(BRIDGE)
    site.late.bind = BRIDGE
    site.late.start("--join", PEER)
    site.connect()
    site.expect_stay(BRIDGE)


@case
def loopback_stays_until_seeds_are_added(site: Site) -> None:
    config = site.lab.secret_file("swim.toml", "")
    site.peer.start()
    site.late.start("--config", str(config))
    site.connect()
    site.expect_stay(LOCAL)
    config.write_text(f'join = ["{PEER}"]')
    site.late.swim("reload")
    site.expect_member()


@case
def waiting_agent_is_not_ready(site: Site) -> None:
    config = site.lab.secret_file("swim.toml", f'join = ["{PEER}", "{LOCAL}:7000"]')
    local = site.lab.agent("local", host=site.late.host)
    local.bind, local.http = f"{LOCAL}:7000", f"{LOCAL}:7001"
    local.start(until="ready")
    site.late.start("--config", str(config))
    wait("the local agent lists it", lambda: site.address(local) is not None, step=0.2)
    site.expect_stay(LOCAL)
    site.expect_wait("an address that leads to a seed")
    config.write_text("")
    site.late.swim("reload")
    site.late.wait_for("ready")


@case
def dropped_vpn_opens_no_public_port(site: Site) -> None:
    site.join_late(LOCAL)
    site.add_dead_end(PUBLIC, is_default=True)
    site.ip("address flush dev eth0")
    site.expect_wait("a private address")
    site.expect_stay(LATE)


@case
def earlier_public_lease_opens_no_public_port(site: Site) -> None:
    site.add_dead_end("203.0.113.6", is_default=True)
    site.peer.start()
    site.late.start("--join", PEER)
    site.expect_stay("203.0.113.6")
    site.ip("address flush dev other", f"address add {PUBLIC}/24 dev other")
    site.ip("route add default dev other")
    wait("the agent moves", lambda: site.address(site.late) == f"{PUBLIC}:7946", step=0.2)
    site.connect()
    site.expect_member()
    site.ip("address flush dev eth0")
    site.expect_wait("a private address")


@case
def moved_agent_returns_to_its_former_address(site: Site) -> None:
    site.join_late(LOCAL)
    site.ip("address add 10.77.0.3/24 dev eth0")
    site.expect_stay(LATE)
    site.ip(f"address delete {LATE}/16 dev eth0")
    site.expect_member("10.77.0.3")
    site.connect()
    site.expect_member()
    if "has it again" not in site.info("address_reason"):
        raise Failure(f"the reason is: {site.info('address_reason')}")


@case
def interface_is_followed_and_never_left(site: Site) -> None:
    site.add_dead_end("192.168.5.2", is_default=True)
    site.connect()
    site.peer.start()
    site.late.start("--bind", "eth0", "--join", PEER)
    site.expect_member()
    site.ip("address flush dev eth0")
    site.expect_wait("an address on the interface")
    site.ip("address add 10.77.0.3/16 dev eth0")
    site.expect_member("10.77.0.3")


@case
def advertised_name_follows_late(site: Site) -> None:
    # A start meets the name of the last lease.
    add_name("late.test", "10.77.0.9")
    site.connect()
    site.peer.start()
    site.late.start("--join", PEER, "--advertise", "late.test")
    add_name("late.test", LATE, "10.77.0.9")
    site.expect_member()
    site.ip("address flush dev eth0", "address add 10.77.0.3/16 dev eth0")
    site.expect_wait("its advertised name")
    add_name("late.test", "10.77.0.3", LATE)
    site.expect_member("10.77.0.3")


def run(name: str, site: Site) -> bool:
    try:
        with site.lab, site.lab.logs_on_failure():
            CASES[name](site)
    except Failure as failure:
        print(f"FAILED {name}: {failure}", flush=True)
        return False
    print(f"ok {name}", flush=True)
    return True


def main(swim: str, *chosen: str) -> None:
    sandbox.isolate("mount")
    names, network = chosen or tuple(CASES), Network()
    with tempfile.NamedTemporaryFile() as hosts, ThreadPoolExecutor(5) as pool:
        # In the sandbox only.
        LOOPBACK.run(f"mount --bind {hosts.name} /etc/hosts")
        results = list(pool.map(run, names, [Site(Lab(swim), network) for _ in names]))
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main(*sys.argv[1:])
