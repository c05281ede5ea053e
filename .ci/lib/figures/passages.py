"""The place of each figure in the manual, and the command that measures it.

`--against swim` leaves out a scenario's other contenders. A size gives the same figures alone as
in a list, so the large ones have commands of their own.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from .sources import Command, Figure, sim


@dataclass(frozen=True)
class Passage:
    """The numbers that follow the words `after`, in order. `None` skips a number."""

    after: str
    figures: Sequence[Figure | None]
    file: str = "docs/results.md"


def passages() -> Iterator[Passage]:
    """All passages with a budget."""
    for section in (verdicts, silent_host, leader, events, keys, blocked_udp, clusters, foca, heap):
        yield from section()


def verdicts() -> Iterator[Passage]:
    runs = [sim(f"verdicts --nodes {n}", is_slow=n > 100) for n in (2, 5, 12, 100, 300)]
    runs.append(sim("verdicts --nodes 1000 --seeds 7", is_slow=True))
    time, reports = "all know, median", "running members reported dead"
    crashes = [run.cell(time, disturbance="one process crashes") for run in runs]
    yield Passage("| one process crashes |", crashes)
    yield Passage("simulated members report a `kill -9` |", crashes[-1:], "README.md")
    for after, column, disturbance in [
        ("of the processes crash at once |", time, "three quarters crash"),
        ("half of the hosts fall silent at once |", time, "half of the hosts fall silent"),
        ("tenths of the hosts fall silent at once |", time, "nine tenths fall silent"),
        ("or is cut off for 5 s |", reports, ("one pauses for 5 s", "one is cut off for 5 s")),
        ("of the members is cut off for 5 s |", reports, "a third is cut off for 5 s"),
        ("own side count |", "by one that reached them", "a third is cut off for 8 s"),
        ("two groups and a bridge |", reports, "two groups and a bridge"),
        ("loss in one direction only |", reports, "the same, one way"),
        ("two groups and six bridges |", reports, "two groups and six bridges"),
        ("for each packet, for a minute |", reports, "one needs 100 ms for a packet"),
    ]:
        yield Passage(after, [run.cell(column, disturbance=disturbance) for run in runs[2:5]])


def silent_host() -> Iterator[Passage]:
    small = sim("crash --nodes 4,12,100 --seeds 100 --against swim-engine")
    large = sim("crash --nodes 1000 --seeds 12 --against swim", is_slow=True)
    whole = [small.cell("all", nodes=n, contender="swim") for n in (4, 12, 100)]
    bare = [small.cell("all", nodes=n, contender="swim-engine") for n in (4, 12, 100)]
    yield Passage("| by the schedule |", [*whole, large.cell("all")])
    yield Passage("| random (bare engines) |", bare)

    runs = [sim(f"suspect --nodes {n}", is_slow=n > 200) for n in (4, 14, 100, 200, 1000)]
    runs.append(sim("suspect --nodes 10000 --seeds 1", is_slow=True))
    yield Passage("that member in a second |", [run.cell("packets in a second") for run in runs])
    yield Passage("all list it as alive |", [run.cell("all list it alive") for run in runs])


def leader() -> Iterator[Passage]:
    small, large = sim("leadership --nodes 5"), sim("leadership --nodes 100", is_slow=True)
    columns = ("no leader", "longest", "two leaders", "longest 2")
    for after, fault in [
        ("| other members pause or restart |", ("a follower pauses", "a follower restarts")),
        ("| other members are cut off |", "followers are cut off"),
        ("| the leader crashes and restarts |", "the leader restarts"),
        ("| the leader pauses |", "the leader pauses"),
        ("| the leader is cut off with a minority |", "the leader's side is cut off"),
    ]:
        rows = [[run.cell(column, fault=fault) for column in columns] for run in (small, large)]
        yield Passage(after, [None, *rows[0], None, *rows[1]])

    run = sim("agreement --nodes 100 --seeds 10", is_slow=True)
    changes = (
        "a new leader joins",
        "the leader crashes",
        "a third is cut off",
        "the partition ends",
    )
    yield Passage("the rings. The mean is", [run.cell("views differ", after=it) for it in changes])


def events() -> Iterator[Passage]:
    small = sim("events --nodes 32 --seeds 1", is_slow=True)
    large = sim("events --nodes 1000 --seeds 1", is_slow=True)
    for after, run, rate, unit in [
        ("| 1,000 | 0.1 |", large, 0.1, 1),
        ("| 1,000 | 10 |", large, 10, 1e3),
        ("| 32 | 200 |", small, 200, 1e3),
        ("| 32 | 2,000 |", small, 2000, 1e6),
    ]:
        times = [run.cell(column, events=rate) for column in ("all heard it", "slowest")]
        yield Passage(after, [*times, run.cell("sent", events=rate).divided_by(unit)])


def keys() -> Iterator[Passage]:
    run = Command("cargo run --release -p swim-chitchat", is_slow=True)

    def both(row: str) -> list[Figure]:
        return [run.printed(rf"{row} \| #"), run.printed(rf"{row} \|[^|]*\| #")]

    small, large = both("bytes that it has received"), both("9 MB from 10 members")
    yield Passage("all members have a new key |", both("one key is seen by all"))
    yield Passage("fetches 1 MB; 9 MB |", [small[0], large[0], small[1], large[1]])
    yield Passage("with 5 % packet loss |", both("with 5 % loss"))
    yield Passage("heap for 1 MB of keys |", both("heap for 1 MB of data"))
    yield Passage("writes 100 bytes a second |", both("sent per member"))

    test = "cargo test --release -p swim-cluster --features kv --test it delivery"
    delivery = Command(f"{test} -- --ignored --nocapture", is_slow=True)
    for row in ("over 1 Mbit/s", "over 64 kbit/s"):
        patterns = (rf"{row} \| # s", f"{row} .* with # times")
        yield Passage(f"{row} |", [delivery.printed(pattern) for pattern in patterns])
    yield Passage("fails, and the slowest takes", [delivery.printed("of 80 ms .* takes # ms")])
    yield Passage("members in three zones |", [delivery.printed(r"in three zones \| #")])


def blocked_udp() -> Iterator[Passage]:
    options = "--seeds 10 --length 600s --against swim"
    runs = [sim(f"udp-blocked --nodes {n} {options}", is_slow=n > 8) for n in (8, 100)]
    columns = ("dead everywhere", "a join", "sent")
    for after, where in [
        ("| everywhere |", "everywhere"),
        ("| everywhere, with 20 % loss of TCP packets |", "everywhere, 20 % loss"),
        ("| at one member |", "at one"),
        ("| between two halves |", "between halves"),
        ("| between two halves, with 20 % loss of TCP packets |", "between halves, 20 % loss"),
    ]:
        yield Passage(after, [run.cell(it, blocked=where) for it in columns for run in runs])


def clusters() -> Iterator[Passage]:
    run = sim("convergence --nodes 2000 --seeds 5 --against swim-quic", is_slow=True)
    times = [run.cell("join: all", contender=it) for it in ("swim-quic", "swim")]
    yield Passage("a join reaches 2,000 members after", times)

    run = sim("loss --nodes 1000 --loss 0.2 --seeds 1 --against swim", is_slow=True)
    yield Passage("for 10 minutes. | false deaths |", [run.cell("live declared dead")])

    run = sim("join --nodes 1000 --seeds 10 --against swim", is_slow=True)
    yield Passage("| time until all know it |", [run.cell("all know it")])

    run = sim("boot --nodes 1000 --seeds 1", is_slow=True)
    cells = [run.cell(column, all_join="within 1 s") for column in ("all know all", "sent")]
    yield Passage("all know all; bytes sent by each |", cells)

    run = sim("slow-seed --seeds 1", is_slow=True)
    yield Passage("| time until all know all |", [run.cell("all know all")])

    run = sim("rapid --nodes 1000 --seeds 1 --against swim", is_slow=True)
    faults = ("80 % ingress loss", "80 % egress loss")
    times = [run.cell("all marked everywhere", fault=fault) for fault in faults]
    yield Passage("all mark them degraded |", times)

    run = sim("partition --nodes 1000 --seeds 1", is_slow=True)
    yield Passage("| time until all agree again |", [run.cell("one view")])

    grid = sim("lifeguard --against swim", is_slow=True)
    for after, run, columns in [
        ("bytes, relative to plain SWIM |", grid, ("FP", "bytes")),
        ("median / 99th percentile |", grid, ("first, median", "first, 99 %")),
        ("| the same deaths and bytes |", sim("lifeguard --quick"), ("FP", "bytes")),
    ]:
        yield Passage(after, [run.cell(column, contender="swim-engine") for column in columns])


def foca() -> Iterator[Passage]:
    def both(run: Command, column: str, **where: object) -> list[Figure]:
        return [run.cell(column, contender=it, **where) for it in ("swim", "foca-5s")]

    run = sim("crash --nodes 100 --seeds 100 --against foca-5s,foca", is_slow=True)
    yield Passage("[see above](#one-silent-host) |", [run.cell("all", contender="foca-5s")])
    yield Passage("foca needs", [run.cell("all", contender="foca")])

    run = sim("held --nodes 64 --seeds 3 --length 160s --against foca-5s", is_slow=True)
    for after, pause in [("| reports of their death |", 5), ("for 8 s. | the same |", 8)]:
        yield Passage(after, both(run, "held declared dead", held="the process", pause=pause))
    short, long = (both(run, "by healthy members", held="its packets", pause=it) for it in (8, 16))
    yield Passage("about healthy ones |", [short[0], long[0], short[1], long[1]])

    run = sim("loss --loss 0.2 --against foca-5s,foca", is_slow=True)
    deaths = both(run, "live declared dead")
    yield Passage("in 5 runs. | false deaths |", [*deaths, *both(run, "sent")])
    yield Passage("packet loss; both tolerate 5 s |", deaths, "README.md")
    yield Passage("silent host, and has", [run.cell("live declared dead", contender="foca")])

    idle = both(sim("steady --nodes 100 --length 900s --against foca-5s"), "sent")
    yield Passage("two datagrams a second, which are", idle[:1])
    yield Passage("[see above](#simulated-clusters) |", idle[1:])
    yield Passage("ours does not grow with the cluster |", idle, "README.md")


def heap() -> Iterator[Passage]:
    # With `-p swim-budgets`, Cargo would not reuse what `cargo test` has built.
    tests = "memory::protocol_ nodes:: memory_in_proportion one_service_takes"
    run = Command(f"cargo test --test it -- --nocapture {tests}")
    for after, kinds in [
        ("two tags and one pair of metadata |", "ordinary"),
        ("with one name or a name each |", "one name|a name each|shortest by hand"),
        ("or 64 pairs of metadata |", "short tags|distinct tags|long tags|empty metadata"),
        ("| invalid values |", "no JSON|a list|too many tags|too much metadata"),
    ]:
        places = (r"\[#,", ", #,", r", #\]")
        yield Passage(after, [run.printed(f"(?:{kinds}): kept.*{place}") for place in places])
    sizes = [run.printed("one service of # bytes"), run.printed("one service of .*: # bytes")]
    yield Passage("with a single service of", sizes)

    each = "protocol, .* members: # bytes each"
    yield Passage("The protocol needs", [run.printed(each, min), run.printed(each, max)])
    node = run.printed("a node takes # bytes").divided_by(1024)
    member = run.printed("and each member #").divided_by(1000)
    yield Passage("with keys and requests needs", [node, member])
    further = [run.printed("a further member takes #"), run.printed("its public types #")]
    yield Passage("each further member needs", further)
