"""Test cases of `tools/scripts/netns.py`.

Each function causes a fault in a cluster of agents. It returns a description of the result and a list
of errors, or None instead of the list if the case cannot run.
"""
import functools
import json
import signal
import time

from hosts import faketime_library, run, wait_for_agreement

from lab import seconds_until
from lab.host_faults import Disk

FALSE_DEATH = "falsely dead"
until = functools.partial(seconds_until, limit=60, step=0.1)


def duration_text(value):
    return "never" if value is None else f"{value:.1f} s"


def all_report(hosts, others, state):
    """Returns True if the others have this state in the views of all these hosts."""
    return all(states.get(other.name) == state for host in hosts for states in [host.states()]
               for other in others if other is not host)


def names(hosts):
    return {host.name for host in hosts}


def false_deaths(deaths):
    return [f"{FALSE_DEATH}: {event}" for event in deaths]


def addresses(hosts):
    return "{ " + ", ".join(host.ip for host in hosts) + " }"


def partition(world):
    """The network is partitioned into two halves, then heals."""
    one, other = world.hosts[:4], world.hosts[4:]
    for half, rest in ((one, other), (other, one)):
        for host in half:
            host.set_drop_rules(f"in:ip saddr {addresses(rest)}")
    dead = until(lambda: all_report(one, other, "dead") and all_report(other, one, "dead"))
    within = [event for event in world.events("died") if (event[0] in names(one)) == (event[1] in names(one))]
    world.restore()
    healed = wait_for_agreement(world.hosts)
    return f"each half reports the other dead after {duration_text(dead)}; one view after {duration_text(healed)} more", [
        *([] if dead else ["the halves did not detect the partition"]), *false_deaths(within)]


def deaf(world):
    """One host receives nothing, but can send. It must not declare the others dead."""
    world[3].set_drop_rules("in:meta iifname != lo")
    others = [host for host in world.hosts if host is not world[3]]
    dead = until(lambda: all_report(others, [world[3]], "dead"))
    time.sleep(20)
    other_deaths = [event for event in world.events("died") if event[1] != "n3"]
    world.restore()
    healed = wait_for_agreement(world.hosts)
    return f"dead everywhere after {duration_text(dead)}; {len(other_deaths)} other deaths in the next 20 s; one view after {duration_text(healed)} more", [
        *([] if dead else ["not detected"]), *false_deaths(other_deaths)]


def udp_all(world):
    """Blocks UDP everywhere. A crash, new metadata and a join must still reach all agents."""
    for host in world.hosts:
        host.set_drop_rules("in:udp dport 7946", "in:udp sport 7946")
    time.sleep(15)
    host = world[6]
    others = [other for other in world.hosts if other is not host]

    def set_metadata(value):
        world[2].run("meta", "set", f"by={value}")
        return until(lambda: all(members.get("n2", {}).get("metadata", {}).get("by") == value
                                 for other in others for members in [other.members()]))
    host.end()
    dead = until(lambda: all_report(others, [host], "dead"))
    updated = set_metadata("stream")
    host.start()
    joined = wait_for_agreement(world.hosts, 60)
    time.sleep(10)
    deaths, counts = [event for event in world.events("died") if event[1] != host.name], world.counts()
    world.restore()
    healed = wait_for_agreement(world.hosts)
    world[2].run("meta", "rm", "by")
    return (f"a crash is known to all after {duration_text(dead)}, metadata after {duration_text(updated)}, a restart after {duration_text(joined)}; "
            f"{counts}; one view after {duration_text(healed)} more", [
                *([] if dead else ["the crash was not detected"]), *([] if updated else ["the metadata did not reach all agents"]),
                *([] if joined else ["the restart was not detected"]), *false_deaths(deaths)])


def verdicts(world):
    """An agent pauses, a host is cut off for as long, a process crashes, and a host falls silent."""
    world[2].process.send(signal.SIGSTOP)
    world[3].set_drop_rules("in:meta iifname != lo", "out:meta oifname != lo")
    time.sleep(4.5)
    world.restore()
    time.sleep(3)
    early = world.events("died")
    world[5].end()
    crash = until(lambda: all_report([host for host in world.hosts if host.is_running()], [world[5]], "dead"))
    world[4].set_drop_rules("in:meta iifname != lo", "out:meta oifname != lo")
    silence = until(lambda: all_report(world.hosts[:3] + world.hosts[5:], [world[4]], "dead"))
    crashed = {event[1] for event in world.events("died") if event[3] == "crashed"}
    return f"{len(early)} deaths after 4.5 s; a crash is known to all after {duration_text(crash)}, a silent host after {duration_text(silence)}", [
        *([] if crashed == {"n5"} else [f"reported as crashed: {crashed}"]),
        *([] if silence and silence > 5 else ["the silent host was not reported after the pause"]), *false_deaths(early)]


def bridge(world):
    """Two groups cannot reach each other for 15 s, and one agent reaches all."""
    one, other = world.hosts[:3], world.hosts[3:7]
    for group, rest in ((one, other), (other, one)):
        for host in group:
            host.set_drop_rules(f"in:ip saddr {addresses(rest)}")
    time.sleep(15)
    # A member that has not found the bridge yet can report a death, once
    # (docs/tasks/failure-detection.md).
    deaths, middle = world.events("died"), world[7].name
    pairs = [event[:2] for event in deaths]
    wrong = [event for event in deaths if middle in event[:3] or pairs.count(event[:2]) > 1]
    return f"15 s: {world.counts()}", false_deaths(wrong)


def clock_offset(host):
    """Returns the offset of the agent's wall clock in seconds, computed from its answers."""
    stamps = [member["last_seen"] for member in host.members().values() if member["last_seen"]]
    newest = max(stamps, default="1970-01-01T00:00:00.0Z").split(".")[0].rstrip("Z")
    return time.mktime(time.strptime(newest, "%Y-%m-%dT%H:%M:%S")) - time.mktime(time.gmtime())


def clock(world):
    """Changes the wall clocks of two running agents, then restarts both a day behind."""
    if not faketime_library():
        return "libfaketime is missing (apt-get install faketime)", None
    errors, pair = [], (world[5], world[6])
    for host in pair:
        host.set_clock_offset(0)
        host.end()
        host.start()
    wait_for_agreement(world.hosts)
    world.mark()
    for by in (3600, -3600, 0):
        for host in pair:
            host.set_clock_offset(by)
        time.sleep(12)
        errors += [f"{host.name} is {clock_offset(host):.0f} s off, not {by}" for host in pair if abs(clock_offset(host) - by) > 10]
    accused = world.events("suspected") + world.events("died")
    again = []
    for host in pair:
        host.end()
        host.set_clock_offset(-86400)
        host.start()
        again.append(wait_for_agreement(world.hosts))
    return (f"an hour ahead, then behind: {len(accused)} accusations; restarted a day behind: one view after {duration_text(again[0])} "
            f"with a data directory, {duration_text(again[1])} without", errors + [f"accused: {event}" for event in accused])


def address(world):
    """Changes the addresses of two hosts, one of them while its agent runs."""
    host = world[7]
    host.end()
    host.host.change_address("10.77.1.7")
    host.start(seeds=())
    at_once = wait_for_agreement(world.hosts)
    # A log can lag behind the member list. The death of the old process precedes the return in it.
    until(lambda: all(world.events("joined", other) or other.logged("has a new address")
                      for other in world.hosts if other is not host), limit=10)
    # The killed process is dead. An agent whose own connection came too late to be refused takes
    # the verdict from the others.
    crashed = {event[1] for event in world.events("died") if event[3] == "crashed"} & {"n7"}
    early = [event for event in world.events("died") if event[1] not in crashed]
    world.mark()
    host = world[8]
    host.host.change_address("10.77.1.8")
    lost = until(lambda: all_report(world.hosts[:7], [host], "dead"))
    host.end()
    host.start()
    later = wait_for_agreement(world.hosts)
    moved = all(host.members()[f"n{index}"]["address"] == f"10.77.1.{index}:7946"
                for host in world.hosts for index in (7, 8))
    deaths = [event for event in world.events("died") if event[1] != "n8"]
    return (f"killed, restarted without seeds: one view after {duration_text(at_once)}; address changed under the agent: dead after "
            f"{duration_text(lost)}, one view {duration_text(later)} after its restart",
            ([] if moved else ["the new addresses are not known to all"]) + false_deaths(early + deaths))


def lease(world):
    """Changes the addresses of three hosts. Two agents have chosen theirs, and one has a given one."""
    given, chosen = world[6], {world[7]: "0.0.0.0:7946", world[8]: ""}
    for host, bind in chosen.items():
        host.end()
        host.start(bind=bind)
    wait_for_agreement(world.hosts)
    world.mark()
    for host in chosen:
        host.host.change_address(f"10.77.2.{host.index}")
    moved = until(lambda: all(other.members()[host.name]["address"] == f"{host.ip}:7946"
                              for other in world.hosts for host in chosen))
    former = given.ip
    given.host.change_address("10.77.2.6")
    lost = until(lambda: all_report([host for host in world.hosts if host is not given], [given], "dead"))
    time.sleep(8)
    rejoins = [event for event in world.events("joined") if event[1] == given.name]
    is_reported = given.logged("has lost the bound address")
    given.host.change_address(former)
    back = wait_for_agreement(world.hosts)
    deaths = [event for event in world.events("died") if event[1] != given.name]
    return (f"chosen addresses are known after {duration_text(moved)}; a given one is dead after "
            f"{duration_text(lost)}, and back {duration_text(back)} after its address",
            ([] if moved else ["the agents did not follow"]) + ([] if is_reported else ["no warning"])
            + ([f"rejoins without its address: {rejoins}"] if rejoins else []) + false_deaths(deaths))


def disk(world):
    """Fills the disk of a data directory while the agent runs, and again before a start."""
    host, former_directory, errors = world[1], world[1].data, []
    small = Disk(host.folder / "small", 64)
    host.data = small.path
    restart(world, host)
    with small.full():
        state_errors = count(host, "state_errors")
        for turn in range(100):
            host.run("meta", "set", f"full={turn}" + "x" * 200)
            if count(host, "state_errors") > state_errors:
                break
        else:
            errors.append("the full disk was not reported")
        live = wait_for_agreement(world.hosts)
    written = until(lambda: host.logged("is written to the data directory again"))
    healed = restart(world, host)
    metadata = host.members()[host.name]["metadata"].get("full")
    host.run("meta", "rm", "full")
    with small.full():
        started = restart(world, host)
        host.end()
    run(f"umount {host.data}")
    host.data = former_directory
    host.start()
    return (f"full: logged and counted, one view {duration_text(live)}; written {duration_text(written)} after there is room; restarted: "
            f"one view after {duration_text(healed)}; restarted while full: after {duration_text(started)}",
            [*errors, *([] if metadata == f"{turn}" + "x" * 200 else [f"lost: {metadata}"]),
             *(["no restart on a full disk"] if started is None else []),
             *false_deaths(event for event in world.events("died") if event[1] != host.name)])


def count(host, counter):
    return host.get("/v1/info")["counters"][counter]


def restart(world, host):
    """Kills and starts an agent. Returns the seconds until all views agree."""
    host.end()
    host.start()
    return wait_for_agreement(world.hosts)


def connecting(host, to):
    """Returns the round-trip time in ms, the shortest of five TCP handshakes."""
    def once():
        with host.host.socket() as connection:
            connection.settimeout(5)
            at = time.monotonic()
            connection.connect((to.ip, 7946))
            return time.monotonic() - at
    return min(once() for _ in range(5)) * 1000


def round_trip(host, *named):
    """Returns the estimate of `swim rtt` by this agent in ms, or None if it has none yet."""
    done = host.run("rtt", *named, "--format", "json")
    return None if done.returncode else json.loads(done.stdout)["round_trip_ms"]


def latency(world):
    """Compares estimated and measured round-trip times between sites 20, 60 and 80 ms apart."""
    world.network.add_delays((0.010, 0.030))
    pairs = (1, 4), (4, 7), (1, 7), (2, 8), (1, 2), (5, 6)
    estimators = {pair: next(host for host in world.hosts if host.index not in pair) for pair in pairs}
    wires = {(a, b): connecting(world[a], world[b]) for a, b in pairs}
    measured, estimated = {}, {}

    def close():
        for a, b in pairs:
            measured[a, b] = round_trip(world[a], f"n{b}")
            estimated[a, b] = round_trip(estimators[a, b], f"n{a}", f"n{b}")
        return all(None not in (measured[pair], estimated[pair]) and measured[pair] > wires[pair] * 0.9
                   and abs(estimated[pair] - measured[pair]) < max(measured[pair] * 0.3, 5) for pair in pairs)
    good, deaths = until(close, limit=600), world.events("died")
    counts = world.counts()
    world.restore()
    table = ", ".join(f"{a}-{b} " + " ".join(f"{kind[a, b] or 0:.1f}" for kind in (estimated, measured, wires))
                      for a, b in pairs)
    return (f"estimates within 30 % after {duration_text(good)}; ms estimated, measured, by TCP handshake: {table}; {counts}",
            [*([] if good else ["the estimates are wrong"]), *false_deaths(deaths)])


CASES = [partition, deaf, udp_all, verdicts, bridge, clock, address, lease, disk, latency]
