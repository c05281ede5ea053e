"""Each figure that repeats: the command that measures it, and the place where it is written.

A `Passage` is a place in the manual, for a figure by which users choose or size. A `Budget` is a
row of the data file, for a figure that only guards against regressions or is drawn in a plot.

To add one, yield it below and run `.ci/budgets/figures accept --only WORDS_OF_ITS_COMMAND`. A
passage first needs a number in its page, whose decimals say how to round.

`--against swim` leaves out a scenario's other contenders. A size gives the same figures alone as
in a list, so the large ones have commands of their own.
"""

from __future__ import annotations

from collections.abc import Iterator

from .budgets import Budget
from .page import Passage
from .sources import Command, Figure, sim

Entries = Iterator[Passage | Budget]
DETAILS = "docs/internals/measurements.md"
BENCHES = "benches/README.md"
PAPERS = "tools/sim/PAPERS.md"


def entries() -> Entries:
    """All passages and budgets."""
    yield from verdicts()
    yield from zones()
    yield from peaks()
    yield from rivals()
    yield from leader()
    yield from blocked_udp()
    yield from faults()
    yield from papers()
    yield from joins()
    yield from events()
    yield from keys()
    yield from heap()


def verdicts() -> Entries:
    runs = {n: sim(f"verdicts --nodes {n}", is_slow=n > 100) for n in (2, 5, 12, 100, 300)}
    runs[1000] = sim("verdicts --nodes 1000 --seeds 7", is_slow=True)

    def by_size(column: str, disturbance: object) -> dict[int, Figure]:
        return {n: runs[n].cell(column, disturbance=disturbance) for n in (12, 100, 300)}

    table, time = "seconds until all report a failure, by members", "all know, median"
    crashes = {n: run.cell(time, disturbance="one process crashes") for n, run in runs.items()}
    yield Budget(table, "one process crashes", crashes)
    for row in ("half of the hosts fall silent", "nine tenths fall silent", "three quarters crash"):
        yield Budget(table, row, by_size(time, row))

    small = sim("crash --nodes 4,12,100 --seeds 100 --against swim-engine")
    large = sim("crash --nodes 1000 --seeds 12 --against swim", is_slow=True)
    whole = {n: small.cell("all", nodes=n, contender="swim") for n in (4, 12, 100)}
    bare = {n: small.cell("all", nodes=n, contender="swim-engine") for n in (4, 12, 100)}
    yield Budget(table, "one host falls silent", {**whole, 1000: large.cell("all")})
    yield Budget(table, "the same without the probe schedule", bare)
    yield Passage("| time until all report it |", [whole[100]])

    table, reports = "reports of false deaths, by members", "running members reported dead"
    one = ("one pauses for 5 s", "one is cut off for 5 s")
    yield Budget(table, "one pauses or is cut off for 5 s", by_size(reports, one))
    own_side = by_size("by one that reached them", "a third is cut off for 8 s")
    yield Budget(table, "within its side, if a third is cut off for 8 s", own_side)
    for row in ("a third is cut off for 5 s", "two groups and six bridges"):
        yield Budget(table, row, by_size(reports, row))
    yield Budget(table, "two groups and one bridge", by_size(reports, "two groups and a bridge"))
    yield Budget(table, "the same, one way", by_size(reports, "the same, one way"))


def zones() -> Entries:
    silent = [sim("zone", is_slow=True), sim("zone --nodes 600 --seeds 1", is_slow=True)]
    runs = [*silent, sim("zone-crash --seeds 10", is_slow=True)]
    yield Passage("| one member |", [run.cell("all know", victims="one") for run in runs])
    for row in ("a tenth", "a third", "half"):
        both = ("random", "adjacent")
        cells = [run.cell("all know", victims=row, names=it) for run in runs for it in both]
        yield Passage(f"| {row} of the members |", cells)


def peaks() -> Entries:
    runs = {n: sim(f"peak --nodes {n}", is_slow=n > 100) for n in (10, 100, 1000)}
    for row in (
        "one changes its metadata",
        "one sends an event",
        "one leaves",
        "one sends a query",
        "one joins",
        "one process crashes",
        "one crashes and restarts",
        "one is cut off for 5 s",
        "one pauses for 10 s",
        "one host falls silent",
        "5 % fall silent",
    ):
        columns = ("packets to one", "connections to one", "packets from one")
        cells = [run.cell(column, incident=row) for column in columns for run in runs.values()]
        yield Passage(f"| {row} |", cells)
    row = "one is cut off for 5 s"
    seconds = {n: run.cell("all lists correct", incident=row) for n, run in runs.items()}
    yield Budget("seconds from a return until all list it as alive, by members", row, seconds)

    runs = {n: sim(f"one-path --nodes {n}", is_slow=True) for n in (100, 1000)}
    for hosts, nodes in [(2, 100), (2, 1000), (50, 100)]:
        found = [runs[nodes].cell(it, cut_off=hosts) for it in ("median", "slowest")]
        yield Passage(f"| {hosts} of {nodes:,} |", found, DETAILS)


def rivals() -> Entries:
    contenders = ("swim", "memberlist", "foca", "foca-5s")

    def beside(scenario: str) -> Command:
        return sim(f"{scenario} --against memberlist,foca,foca-5s", is_slow=True)

    def each(run: Command, column: str, **where: object) -> list[Figure]:
        return [run.cell(column, contender=it, **where) for it in contenders]

    crash = beside("crash --nodes 100 --seeds 100")
    yield Passage("| time until all report it |", [None, *each(crash, "all")[1:]])

    run = beside("held --nodes 64 --seeds 3 --length 160s")
    for pause in (5, 8, 12):
        deaths = each(run, "deaths of held", held="the process", pause=pause)
        yield Passage(f"{pause} s. | their deaths |", deaths)
    deaths = each(run, "deaths of healthy", held="its packets", pause=16)
    yield Passage("| deaths of other members |", deaths)

    run = beside("loss --loss 0.2")
    deaths, suspicions = each(run, "false deaths"), each(run, "false suspicions")[:2]
    yield Passage("for 10 minutes. | false deaths |", deaths)
    yield Passage("| false suspicions |", suspicions)
    yield Passage("| | | traffic of each |", each(run, "sent"))

    options = "--seeds 1 --length 900s --against swim-key,foca,foca-names"
    runs = [sim(f"steady --nodes {n} {options}", is_slow=n > 100) for n in (10, 100, 1000)]
    with_key, swim, foca, named = (
        [run.cell("sent", contender=it) for run in runs]
        for it in ("swim-key", "swim", "foca", "foca-names")
    )
    yield Passage("| swim with a key |", with_key)
    yield Passage("| swim without a key |", swim)
    yield Passage("| foca without names |", foca)
    yield Passage("| foca with names |", named)
    yield Passage("with a key / without |", [with_key[1], swim[1], foca[1]], "README.md")


def papers() -> Entries:
    run = sim("load --nodes 56", is_slow=True)
    for after, column in [("in a period |", "sent, mean"), ("have an update |", "50 % suspect it")]:
        found = [run.cell(column, contender=it) for it in ("swim2002", "swim")]
        yield Passage(after, [None, *found], PAPERS)

    engine = "swim-engine"
    run = sim("lifeguard", is_slow=True)
    for after, column in [("| false positives | 1.53 % |", "FP 2"), ("sent | 98 % |", "bytes")]:
        found = [run.cell(column, contender=it) for it in ("lifeguard", engine)]
        yield Passage(after, found, PAPERS)
    median, tail = (run.cell(f"first, {it}", contender=engine) for it in ("median", "99 %"))
    yield Budget(
        "Lifeguard's anomalies", "seconds until the first report", {"median": median, "p99": tail}
    )
    run = sim("lifeguard --quick")
    yield Passage("with `--quick`, swim sends", [run.cell("bytes", contender=engine)], PAPERS)
    share = {"false_positives": run.cell("FP 2", contender=engine)}
    yield Budget("Lifeguard's anomalies", "among 32, in % of plain SWIM", share)


def leader() -> Entries:
    runs = {n: sim(f"leadership --nodes {n}", is_slow=n > 5) for n in (5, 32, 100)}

    def by_size(column: str, fault: object) -> dict[int, Figure]:
        return {n: runs[n].cell(column, fault=fault) for n in (5, 100)}

    def published(*columns: str, **where: object) -> list[Figure]:
        return [runs[n].cell(column, **where) for column in columns for n in (5, 32)]

    yield Passage("of all these faults, nobody led for", published("longest", "longest 2"))
    for row, fault in [
        ("other members pause or restart", ("a follower pauses", "a follower restarts")),
        ("other members are cut off", "followers are cut off"),
        ("the leader crashes and restarts", "the leader restarts"),
        ("the leader pauses", "the leader pauses"),
        ("the leader is cut off with a minority", "the leader's side is cut off"),
    ]:
        yield Passage(f"| {row} |", published("none, 95 %", "two, 95 %", fault=fault))
        yield Budget("mean seconds without a leader, by members", row, by_size("no leader", fault))
        yield Budget(
            "mean seconds with two leaders, by members", row, by_size("two leaders", fault)
        )

    run = sim("agreement --nodes 100 --seeds 10", is_slow=True)
    table = "seconds in which the lists differ, by members"
    for row in (
        "a new leader joins",
        "the leader crashes",
        "a third is cut off",
        "the partition ends",
    ):
        yield Budget(table, row, {100: run.cell("views differ", after=row)})


def blocked_udp() -> Entries:
    options = "--seeds 10 --length 600s --against swim"
    runs = {n: sim(f"udp-blocked --nodes {n} {options}", is_slow=n > 8) for n in (8, 100)}
    tables = {
        "dead everywhere": "blocked UDP: seconds until all report a silent host, by members",
        "a join": "blocked UDP: seconds until all know of a join, by members",
        "sent": "blocked UDP: B/s of each, by members",
    }
    for after, where in [("| everywhere |", "everywhere"), ("| at one member |", "at one")]:
        cells = [run.cell(column, blocked=where) for column in tables for run in runs.values()]
        yield Passage(after, cells, DETAILS)
    for where in ("everywhere, 20 % loss", "between halves", "between halves, 20 % loss"):
        for column, table in tables.items():
            yield Budget(
                table, where, {n: it.cell(column, blocked=where) for n, it in runs.items()}
            )


def faults() -> Entries:
    table = "faults among 1,000"
    run = sim("loss --nodes 1000 --loss 0.2 --seeds 1 --against swim", is_slow=True)
    yield Budget(table, "20 % loss", {"false_deaths": run.cell("live declared dead")})

    run = sim("rapid --nodes 1000 --seeds 1 --against swim", is_slow=True)
    for row in ("80 % ingress loss", "80 % egress loss"):
        marked = run.cell("all marked everywhere", fault=row)
        yield Budget(table, row, {"seconds_until_degraded": marked})

    run = sim("overload", is_slow=True)
    for row, cause in [
        ("half stand still", "pause"),
        ("a split into halves", "partition"),
        ("all start", "mass start"),
    ]:
        # The model lacks memberlist's gossip to dead members, which heals a short split.
        contenders = ["swim"] if cause == "partition" else ["swim", "memberlist"]
        cells = [run.cell("least headroom", cause=cause, contender=it) for it in contenders]
        yield Passage(f"| {row} |", cells, DETAILS)


def joins() -> Entries:
    run = sim("join --nodes 1000 --seeds 10 --against swim", is_slow=True)
    yield Passage("| time until all know it |", [run.cell("all know it")])

    columns = {"seconds": "all know all", "kB": "sent", "streams": "streams"}
    run = sim("mass-join --nodes 1000 --seeds 3", is_slow=True)
    yield Passage("and streams per agent |", [run.cell(it) for it in columns.values()])
    run = sim("mass-join --nodes 250")
    cells = {name: run.cell(column) for name, column in columns.items()}
    yield Budget("each agent in a mass join", "among 250", cells)

    test = Command("env SWIM_SWEEP=1 cargo test --test it -- --nocapture soon_after_a_deployment")
    ratios = [test.printed(f"{it}: # times") for it in ("idle", "with writes")]
    yield Passage("with a write each second |", ratios, DETAILS)

    run = sim("partition --nodes 100 --seeds 10", is_slow=True)
    yield Passage("| median time until all agree again |", [run.cell("median")])
    run = sim("partition --nodes 1000 --seeds 1", is_slow=True)
    yield Passage("in a single run |", [run.cell("one view")])
    run = sim("reconnection --nodes 100")
    for row, hosts in [("one of 100", 1), ("all 100", 100)]:
        columns = {"seconds": "all alive, median", "kB_in_a_minute": "sent in a minute"}
        cells = {name: run.cell(column, cut_off=hosts) for name, column in columns.items()}
        yield Budget("return from an outage of two minutes", row, cells)

    faults = "cargo test --config .cargo/driver-faults.toml -p swim-driver-faults"
    test = Command(f"{faults} cost_of_starts -- --ignored --nocapture", is_slow=True)
    for row, pattern in [
        ("seconds of a mass start", "mass start: lists after # s"),
        ("datagrams of each in a mass start", "datagrams of a member: #"),
        ("seconds of a restart", "restart: lists after # s"),
        ("datagrams of a restart", "restart: .* and # datagrams"),
    ]:
        by_size = {n: test.printed(f"{n}: {pattern}") for n in (250, 1000)}
        yield Budget("starts until there are lists, by members", row, by_size)

    table = "seconds for joins among 2,000"
    run = sim("convergence --nodes 2000 --seeds 5 --against swim-quic", is_slow=True)
    udp, quic = (run.cell("join: all", contender=it) for it in ("swim", "swim-quic"))
    yield Budget(table, "one joins", {"udp": udp, "quic": quic})
    run = sim("slow-seed --seeds 1", is_slow=True)
    yield Budget(table, "all join one slow seed", {"udp": run.cell("all know all")})


def events() -> Entries:
    small = sim("events --nodes 32 --seeds 3", is_slow=True)
    large = sim("events --nodes 1000 --seeds 3", is_slow=True)
    for after, run, rate, unit in [
        ("| 1,000 | 0.1 |", large, 0.1, 1),
        ("| 1,000 | 10 |", large, 10, 1e3),
        ("| 32 | 200 |", small, 200, 1e3),
        ("| 32 | 2,000 |", small, 2000, 1e6),
    ]:
        times = [run.cell(column, events=rate) for column in ("all, median", "all, 99 %")]
        yield Passage(after, [*times, run.cell("sent", events=rate).divided_by(unit)])


def keys() -> Entries:
    run = Command("cargo run --release -p swim-chitchat", is_slow=True)

    def both(row: str) -> list[Figure]:
        return [run.printed(rf"{row} \| #"), run.printed(rf"{row} \|[^|]*\| #")]

    places = {10: "#", 100: r"\d+ / #", 300: r"\d+ / \d+ / #"}
    base = run.printed(r"/ 300 \| #")
    for row, cell in [("swim", r"/ 300 \|"), ("chitchat", r"/ 300 \|[^|]*\|")]:
        idle = {n: run.printed(f"{cell} {it}").relative_to(base) for n, it in places.items()}
        yield Budget("idle traffic relative to swim among 10, by members", row, idle)

    small, large = both("bytes that it has received"), both("9 MB from 10 members")
    # chitchat takes no seed for its choice of peers, so only our times repeat.
    yield Passage("all members have a new key |", both("one key is seen by all")[:1])
    yield Passage("9 MB from ten members |", [small[0], large[0]])
    yield Passage("heap for 1 MB of keys |", both("heap for 1 MB of data"))
    yield Passage("writes 100 bytes a second |", both("sent per member"))
    table = "delivery of keys and requests"
    yield Budget(table, "seconds for 1 MB at 5 % loss", {"swim": both("with 5 % loss")[0]})

    test = "cargo test --release -p swim-cluster --features kv --test it delivery"
    delivery = Command(f"{test} -- --ignored --nocapture", is_slow=True)
    columns = (r" \| #", r" \|[^|]*\| #")
    rates = [delivery.printed(f"while idle{it}").divided_by(1_000) for it in columns]
    yield Passage("while all members are idle |", rates)
    for after, row in [("of the key |", "changed key"), ("for one user event |", "user event")]:
        yield Passage(after, [delivery.printed(f"copies of a {row}{it}") for it in columns])
    for row, loss in [("| without loss |", 0), ("| at 1 % loss |", 1), ("| at 10 % loss |", 10)]:
        lines = [f"queries among {size} at {loss} % loss" for size in (300, 1000)]
        cells = [delivery.printed(line + it) for it in columns for line in lines]
        yield Passage(row, cells, BENCHES)
    for after, kind in [("1,000 ends after", "burst"), ("median request takes", "steady request")]:
        yield Passage(after, [delivery.printed(f"a {kind} takes # ms").divided_by(1_000)], BENCHES)
    for link in ("over 1 Mbit/s", "over 64 kbit/s"):
        time, sent = (
            delivery.printed(rf"{link} \| # s"),
            delivery.printed(f"{link} .* with # times"),
        )
        yield Budget(table, f"900 kB {link}", {"seconds": time, "times_the_bytes": sent})
    slowest = delivery.printed("of 80 ms .* takes # ms")
    yield Budget(table, "requests at a round trip of 80 ms", {"slowest_ms": slowest})


def heap() -> Entries:
    # With `-p swim-budgets`, Cargo would not reuse what `cargo test` has built.
    tests = "memory::protocol_ nodes:: memory_in_proportion one_service_takes"
    run = Command(f"env SWIM_SWEEP=1 cargo test --test it -- --nocapture {tests}")

    each = "protocol, .* members: # bytes each"
    yield Passage(
        "| each member, with only `swim-core` |", [run.printed(each, min), run.printed(each)]
    )
    node = run.printed("a node takes # bytes").divided_by(1024)
    yield Passage("| a node with keys and requests |", [node])
    member = run.printed("and each member #").divided_by(1000)
    yield Passage("with a zone in its metadata |", [member])
    yield Passage("from 2,000 to 10,000 |", [run.printed("a further member takes #")])
    yield Passage("reads each `MemberInfo` |", [run.printed("and # with its MemberInfo")])

    def multiples(kinds: str) -> dict[str, Figure]:
        places = {"kept": r"\[#,", "arriving": ", #,", "answering": r", #\]"}
        return {name: run.printed(f"(?:{kinds}): kept.*{it}") for name, it in places.items()}

    for after, kinds in [
        ("two tags and one pair of metadata |", "ordinary"),
        ("| the smallest |", "one name|a name each|shortest by hand"),
    ]:
        yield Passage(after, [*multiples(kinds).values()], DETAILS)
    for row, kinds in [
        ("64 tags or pairs of metadata", "short tags|distinct tags|long tags|empty metadata"),
        ("invalid values", "no JSON|a list|too many tags|too much metadata"),
    ]:
        yield Budget("heap of services, as a multiple of their size", row, multiples(kinds))
    size, used = run.printed("one service of # bytes"), run.printed("one service of .*: # bytes")
    yield Budget("bytes of a member", "with a single service", {"size": size, "heap": used})
