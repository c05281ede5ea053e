"""Load balancers and resolvers get a service of 500 instances by DNS, also beside watchers.

Run by .ci/agents/clients in an empty network namespace: dns_clients.py SWIM SECONDS CLIENT...
Each HAProxy must keep its servers for SECONDS. The configurations are those of the manual.
"""

from __future__ import annotations

import socket
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from lab import Agent, Failure, Lab, http_client, wait
from lab.waiting import LIMIT
from lib.manual import configuration, replaced

MEMBER = "web1.example.com"
INSTANCES = 500
# The first instances have the address of their member, and the others one each.
ON_MEMBER = 50
WATCHERS = 100
# Packets to the first address come from the second, as from another host.
SERVER, CLIENT = "192.0.2.1", "192.0.2.2"
# Replaces the root servers, so that no resolver asks another host. The agent there refuses.
ROOT_HINTS = ". 3600 NS root.test.\nroot.test. 3600 A 127.0.0.1\n"
NOT_YET = (OSError, Failure, subprocess.CalledProcessError)


def set_up_network() -> None:
    for command in (
        # Large answers must pass in fragments, as between hosts.
        "link set lo up mtu 1500",
        f"address add {SERVER} dev lo",
        f"address add {CLIENT} dev lo",
        f"route replace table local local {SERVER} dev lo src {CLIENT}",
    ):
        subprocess.run(("ip", *command.split()), check=True)


def start_agents(lab: Lab) -> Agent:
    services = ['[[services]]\nname = "db"\nport = 5432\ntags = ["v1.2"]']
    for number in range(INSTANCES):
        services.append(f'[[services]]\nname = "web"\nid = "web{number}"\nport = {10_000 + number}')
        if number >= ON_MEMBER:
            services.append(f'address = "127.1.{number // 250}.{number % 250 + 1}"')
    (lab.folder / "swim.toml").write_text("\n".join(services))
    listeners = ("--dns-listen=0.0.0.0:8600", "--consul-listen=127.0.0.1:8500")
    first = lab.agent_at("127.0.0.1", MEMBER, "--config=swim.toml", *listeners).start()
    # BIND asks the servers of a stub zone only on port 53.
    lab.agent_at("127.0.0.2", "stub", "--join=127.0.0.1:7946", "--dns-listen=0.0.0.0:53").start()
    for port in (8600, 53):
        wait(f"port {port} has all instances", lambda: has_all_instances(port), ignore=NOT_YET)
    return first


def dig(port: int, name: str, kind: str = "A") -> list[str]:
    command = ("dig", "@127.0.0.1", f"-p{port}", "+short", "+tries=1", name, kind)
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()


def has_all_instances(port: int) -> bool:
    return len(dig(port, "web.service.swim", "SRV")) == INSTANCES


def start_bind(lab: Lab, name: str, port: int, text: str) -> None:
    (lab.folder / name).mkdir()
    options = f"""options {{
      directory "{lab.folder / name}"; pid-file none; session-keyfile none;
      listen-on port {port} {{ 127.0.0.1; }}; listen-on-v6 {{ none; }};
      qname-minimization strict;"""
    text = replaced(text, "options {", options)
    text += f'controls {{ }}; zone "." {{ type hint; file "{lab.folder}/root.hints"; }};\n'
    (lab.folder / f"{name}.conf").write_text(text)
    lab.start(name, ["named", "-g", "-n1", "-c", lab.folder / f"{name}.conf"])


def start_resolvers(lab: Lab, clients: tuple[str, ...]) -> dict[str, int]:
    """Returns the port of each."""
    (lab.folder / "root.hints").write_text(ROOT_HINTS)
    ports: dict[str, int] = {}
    if "named" in clients:
        text = configuration("named.conf")
        start_bind(lab, "forwarder", 5301, text)
        stub = 'zone "swim" { type stub; primaries { 127.0.0.2; }; };\n'
        start_bind(lab, "stub-zone", 5302, text.partition('zone "swim"')[0] + stub)
        ports |= {"BIND as a forwarder": 5301, "BIND with a stub zone": 5302}
    if "unbound" in clients:
        options = """server:
          port: 5303
          username: ""
          chroot: ""
          pidfile: ""
          directory: "."
          root-hints: root.hints
          use-syslog: no
          qname-minimisation: yes
          qname-minimisation-strict: yes"""
        text = replaced(configuration("unbound.conf"), "server:", options)
        (lab.folder / "unbound.conf").write_text(text)
        lab.start("unbound", ["unbound", "-d", "-c", "unbound.conf"])
        ports["unbound with strict minimisation"] = 5303
    if "dnsmasq" in clients:
        start_dnsmasq(lab, 5304)
        ports["dnsmasq"] = 5304
    return ports


def start_dnsmasq(lab: Lab, port: int) -> None:
    """Also checks that other names go to the name server of the site."""
    common = ["dnsmasq", "--no-daemon", "--no-hosts"]
    site = ["--port=5305", "--conf-file=/dev/null", "--no-resolv"]
    lab.start("site", [*common, *site, "--host-record=example.test,9.9.9.9"])
    text = replaced(configuration("/etc/dnsmasq.d/swim.conf"), "10.0.0.53", "127.0.0.1#5305")
    (lab.folder / "dnsmasq.conf").write_text(text)
    options = [f"--port={port}", "--conf-file=dnsmasq.conf", "--stop-dns-rebind"]
    lab.start("dnsmasq", [*common, *options])
    wait("dnsmasq resolves other names", lambda: dig(port, "example.test"), ignore=NOT_YET)


def check_resolver(resolver: str, port: int) -> None:
    for name in ("db.service.swim", "v1.2.db.service.swim", f"{MEMBER}.node.swim"):
        what = f"{resolver} resolves {name}"
        wait(what, lambda: dig(port, name) == ["127.0.0.1"], ignore=NOT_YET)
    wait(f"{resolver} has all instances", lambda: has_all_instances(port), ignore=NOT_YET)
    wait(f"{resolver} finds the name server", lambda: dig(port, "ns.swim"), ignore=NOT_YET)
    print(f"{resolver} resolves the zone", flush=True)


def servers_of(port: int) -> set[tuple[str, ...]]:
    """Returns the name, address and port of each server that an HAProxy uses."""
    with socket.create_connection(("127.0.0.1", port), LIMIT) as connection:
        connection.sendall(b"show servers state web\n")
        rows = [line.split() for line in connection.makefile().readlines()[2:]]
    return {(row[3], row[4], row[18]) for row in rows if row and row[5] == "2"}


def check_haproxy(lab: Lab, seconds: float) -> None:
    local = configuration("haproxy.cfg")
    # This size holds a few more than 200 instances.
    small = (replaced(local, "65535", "8192"), 200)
    remote = (replaced(local, "127.0.0.1:8600", f"{SERVER}:8600"), INSTANCES)
    kinds = {"local": (local, INSTANCES), "remote": remote, "small": small}
    proxies = []
    for port, (kind, (text, count)) in enumerate(kinds.items(), 9001):
        name = f"haproxy-{kind}"
        settings = f"global\n  maxconn 100\n  nbthread 1\n  stats socket ipv4@127.0.0.1:{port}\n"
        text = settings + replaced(text, ":8000", f":{port + 100}")
        (lab.folder / f"{name}.cfg").write_text(text)
        proxies.append((name, port, lab.start(name, ["haproxy", "-db", "-f", f"{name}.cfg"])))
        wait(f"{name} has {count} servers", lambda: len(servers_of(port)) >= count, ignore=NOT_YET)
    before = [(servers_of(port), len(process.output())) for _, port, process in proxies]
    time.sleep(seconds)
    for (name, port, process), (servers, logged) in zip(proxies, before):
        # HAProxy logs each change, also one that it has undone since.
        changes = [it for it in process.output()[logged:].splitlines() if "DOWN" in it]
        assert not changes and servers <= servers_of(port), f"{name} has changed: {changes[:3]}"
        print(f"{name} has kept {len(servers)} servers for {seconds:g} s", flush=True)


def lookup_seconds(client: socket.socket) -> float:
    start = time.monotonic()
    client.send(b"\0\0\0\0\0\1\0\0\0\0\0\0\2db\7service\4swim\0\0\1\0\1")
    client.recv(512)
    return time.monotonic() - start


def is_prompt_beside_watchers(agent: Agent, changed: int) -> bool:
    """Takes one more instance out, and times lookups while the blocking queries get the rest."""
    path = "/v1/health/service/web?passing"
    index = http_client.request("127.0.0.1:8500", path).headers["x-consul-index"]
    queries = [socket.create_connection(("127.0.0.1", 8500), LIMIT) for _ in range(WATCHERS)]
    for query in queries:
        query.sendall(f"GET {path}&index={index} HTTP/1.0\r\n\r\n".encode())
    with ThreadPoolExecutor() as pool, socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(LIMIT)
        client.connect(("127.0.0.1", 8600))
        agent.swim("service", "maintenance", f"web{changed}", "on")
        answers = pool.submit(lambda: [query.makefile("rb").read() for query in queries])
        start, delays = time.monotonic(), [lookup_seconds(client)]
        while not answers.done():
            delays.append(lookup_seconds(client))
            time.sleep(0.005)
    took, median = time.monotonic() - start, statistics.median(delays)
    assert all(answer.count(b'"Port"') == INSTANCES - changed for answer in answers.result())
    print(
        f"while {WATCHERS} blocking queries got their answers in {took:.2f} s, a lookup took "
        f"{median * 1e3:.1f} ms, and at most {max(delays) * 1e3:.1f} ms"
    )
    return max(delays) < took / 4


def main(swim: str, seconds: str, *clients: str) -> None:
    set_up_network()
    with Lab(swim) as lab, lab.logs_on_failure():
        agent = start_agents(lab)
        for resolver, port in start_resolvers(lab, clients).items():
            check_resolver(resolver, port)
        if "haproxy" in clients:
            check_haproxy(lab, float(seconds))
        # A busy machine can delay a lookup too, but not in each round.
        rounds = (is_prompt_beside_watchers(agent, changed) for changed in (1, 2, 3))
        assert any(rounds), "lookups wait for the answers of blocking queries"


if __name__ == "__main__":
    main(*sys.argv[1:])
