"""Hosts for `netns.py`: network namespaces on bridges, with an agent in each.

All of them are inside one outer namespace (`lab.sandbox`), which ends with the script. So the machine's
own network does not change.
"""
import array
import contextlib
import fcntl
import os
import re
import select
import socket
import struct
import threading
import time

import lab
from lab.network_faults import firewall

# Sites in a row: packets from the first to the third pass the second.
SITES = {1: "a", 2: "a", 3: "a", 4: "b", 5: "b", 6: "b", 7: "c", 8: "c"}
LIMIT = 120  # seconds within which all views must agree again
FAKETIME = [f"/usr/lib/{machine}-linux-gnu/faketime/libfaketimeMT.so.1" for machine in ("x86_64", "aarch64")]
run = lab.LOOPBACK.run


def disable_offloading(host):
    """Turns off offloading: a wire in user space needs checksums and single segments."""
    with host.socket(socket.SOCK_DGRAM) as s:
        for what in (0x17, 0x1F, 0x24, 0x2C):  # ETHTOOL_S TXCSUM, TSO, GSO, GRO
            value = array.array("B", struct.pack("II", what, 0))
            fcntl.ioctl(s, 0x8946, struct.pack("16sP16x", b"eth0", value.buffer_info()[0]))


class Wire(threading.Thread):
    """Connection of two devices with a delay each way. Not every kernel has netem."""

    def __init__(self, one, other, delay):
        super().__init__(daemon=True)
        self.delay, self.stopped, self.ends = delay, threading.Event(), []
        for device in (one, other):
            end = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
            end.bind((device, 0))
            self.ends.append(end)

    def run(self):
        waiting = []
        while not self.stopped.is_set():
            pause = max(waiting[0][0] - time.monotonic(), 0) if waiting else 0.2
            for end in select.select(self.ends, [], [], pause)[0]:
                frame, (_, _, kind, *_) = end.recvfrom(1 << 16)
                if kind != 4:  # PACKET_OUTGOING: sent by this wire
                    waiting.append((time.monotonic() + self.delay, self.ends[end is self.ends[0]], frame))
            while waiting and waiting[0][0] <= time.monotonic():
                _, to, frame = waiting.pop(0)
                to.send(frame)

    def remove(self):
        self.stopped.set()
        self.join()
        for end in self.ends:
            end.close()


class Network(lab.Network):
    """One bridge per site, with direct connections between neighbours, or wires with a delay."""

    def __init__(self):
        super().__init__()
        self.wires = []
        for one, other in ("ab", "bc"):
            run(f"ip link add {one}{other} type veth peer name {other}{one}")
            for site, device in ((one, f"{one}{other}"), (other, f"{other}{one}")):
                run(f"ip link set {device} master {self.bridge(f'site-{site}')} up")

    def add_delays(self, delays):
        """Sets the delays between neighbours, in seconds one way."""
        for (one, other), delay in zip(("ab", "bc"), delays):
            run(f"ip link set {one}{other} down")
            for site, device in ((one, f"w{one}{other}"), (other, f"w{other}{one}")):
                run(f"ip link add {device} type veth peer name x{device}")
                run(f"ip link set {device} master site-{site} up")
                run(f"ip link set x{device} up")
            self.wires.append(Wire(f"xw{one}{other}", f"xw{other}{one}", delay))
            self.wires[-1].start()

    def remove_delays(self):
        for wire in self.wires:
            wire.remove()
        for one, other in ("ab", "bc") if self.wires else ():
            run(f"ip link delete w{one}{other}")
            run(f"ip link delete w{other}{one}")
            run(f"ip link set {one}{other} up")
        self.wires = []


class Host(lab.Agent):
    """Agent in a namespace of its own, with a packet filter and a wall clock."""

    def __init__(self, network, session, index):
        name = f"n{index}"
        host = network.host(f"10.77.0.{index}", f"site-{SITES[index]}")
        disable_offloading(host)
        super().__init__(session.program, name, session.folder, host, ["--log-format", "json"], None,
                         f"unix:{session.folder / name}.sock")
        session.agents.append(self)
        self.index, self.lost, self.rules = index, 0, contextlib.ExitStack()
        self.data = self.folder / f"{name}.data" if index % 2 else None

    @property
    def ip(self):
        return self.host.ip

    def start(self, seeds=("10.77.0.1", "10.77.0.5"), bind=None):
        """Starts the agent, by default on the host's address. An empty `bind` lets it choose."""
        self.bind = f"{self.ip}:7946" if bind is None else bind
        data = [f"--data-dir={self.data}"] if self.data else []
        super().start(*(f"--join={seed}:7946" for seed in seeds), *data, until=None)

    def set_clock_offset(self, by):
        """Sets the offset of its wall clock in seconds with `faketime`, also for later starts."""
        clock = f"{self.folder / self.name}.clock"
        with open(clock + ".new", "w", encoding="ascii") as f:
            f.write(f"{by:+d}")
        os.replace(clock + ".new", clock)
        self.env.update(LD_PRELOAD=faketime_library(), FAKETIME_TIMESTAMP_FILE=clock, FAKETIME_NO_CACHE="1",
                        DONT_FAKE_MONOTONIC="1", FAKETIME_DONT_FAKE_MONOTONIC="1")

    def set_drop_rules(self, *rules):
        """Replaces the rules that drop packets: "in:MATCH" and "out:MATCH". Sums their counters."""
        self.lost += sum(map(int, re.findall(r"counter packets (\d+)", self.host.run("nft list ruleset"))))
        self.rules.close()
        if rules:
            ways = ([f"{rule.removeprefix(way)} counter drop" for rule in rules if rule.startswith(way)]
                    for way in ("in:", "out:"))
            self.rules.enter_context(firewall(self.host, *ways))

    def text(self, path, limit=None):
        """Waits only 10 s for the answer."""
        return super().text(path, 10)

    def members(self):
        """Returns all members in the agent's view by name, or none if it does not answer."""
        try:
            return super().members()
        except (OSError, ValueError, lab.Failure):
            return {}

    def events(self):
        """Returns (kind, member, by, reason) of all logged events, including former processes."""
        return [(entry["message"][7:], entry.get("member"), entry.get("by"), entry.get("reason"))
                for entry in self.log_entries() if entry.get("message", "").startswith("member ")]

    def logged(self, pattern):
        """Returns the last line of its log or output that matches, or None."""
        with open(self.log, encoding="utf-8", errors="replace") as log:
            return next((line.strip() for line in reversed(log.readlines()) if re.search(pattern, line)), None)

    def usage(self):
        """Returns tasks, threads, descriptors and anonymous KiB."""
        usage = self.process.usage()
        tasks = int(re.search(r"^swim_tasks (\d+)", self.text("/metrics"), re.MULTILINE).group(1))
        return tasks, usage.threads, usage.descriptors, usage.anonymous_kib


def faketime_library():
    return next((path for path in FAKETIME if os.path.exists(path)), None)


def views_agree(hosts):
    """Returns True if all views are equal and all members alive."""
    views = [host.members() for host in hosts]
    if not all(views):
        return False
    records = [{name: [member[key] for key in ("state", "address", "incarnation", "metadata")]
                for name, member in view.items()} for view in views]
    return (all(view == records[0] for view in records) and set(records[0]) == {host.name for host in hosts}
            and all(member[0] == "alive" for member in records[0].values()))


def wait_for_agreement(hosts, limit=LIMIT):
    """Returns the seconds until all views agree, or None if they do not within the limit."""
    return lab.seconds_until(lambda: views_agree(hosts), limit, 0.1)
