"""Each promise fails on a small history, and holds on one that differs only where it matters."""

from __future__ import annotations

import dataclasses
import unittest

from lab.strain import checker
from lab.strain.history import (
    Answer,
    Change,
    Delivery,
    Down,
    Event,
    Exit,
    Handled,
    History,
    Listing,
    Logged,
    Query,
    Reading,
    Record,
    Report,
    Request,
    Resources,
    Restart,
    Stall,
    View,
)
from lab.strain.plan import Command, Fault, Instance, Plan

WEB_A, WEB_B, DB, WORKER, ADDED = range(1, 6)
PLAN = Plan(
    seed=1,
    seconds=100,
    agents=["a", "b", "c"],
    instances=[
        Instance("a", "web", WEB_A, "http"),
        Instance("b", "web", WEB_B, "http"),
        Instance("a", "db", DB, "tcp", "db.corp.test"),
        Instance("a", "worker", WORKER, "ttl", interval=60),
        Instance("a", "added", ADDED),
    ],
)
AGREED = {f"member {it}": "alive" for it in PLAN.agents}
AGREED |= {f"handler for {it}": "member-join" for it in PLAN.agents}
LEVEL = {"threads": 6, "descriptors": 20, "MiB of memory": 20}


def kinds(*records: Record, transport: str = "udp") -> list[str]:
    plan = dataclasses.replace(PLAN, transport=transport)
    return [it.kind for it in checker.check(History(plan, list(records)))]


def answer(at: float, *ports: int, service: str = "web", error: str = "") -> Answer:
    return Answer(at, at, "c", "dns", service, list(ports), error)


def death(at: float) -> Logged:
    return Logged(at, "c", "INFO", "member died", {"member": "a", "cause": "silent"})


def down(at: float, until: float, agent: str = "a") -> Down:
    return Down(at, until, agent, "crash", gone=at, started=until)


def change(at: float, value: str | None, outcome: str, subject: str = "meta m") -> Change:
    return Change(at, at + 0.1, "a", subject, value, outcome)


def reading(at: float, value: str | None, subject: str = "meta m") -> Reading:
    return Reading(at, at, "a", {subject: value} if value else {})


class Restarts(unittest.TestCase):
    def test_short_restart_keeps_the_status(self) -> None:
        lost = Restart(30, 32, "a", {"web-1": "passing"}, {"web-1": "starting"})
        self.assertEqual(kinds(lost), ["status lost"])
        self.assertEqual(kinds(dataclasses.replace(lost, after={})), ["status lost"])
        self.assertEqual(kinds(dataclasses.replace(lost, after=lost.before)), [])
        self.assertEqual(kinds(dataclasses.replace(lost, until=95)), [])
        self.assertEqual(kinds(lost, Fault(20, 31, "full disk", ["a"])), [])
        self.assertEqual(kinds(lost, down(25, 29)), [])


class Removals(unittest.TestCase):
    """All agents tolerate a pause of 5 s. Only `b` leaves when it stops."""

    REMOVED = {"removed by a restart"}

    def kinds(self, *records: Record) -> set[str]:
        plan = dataclasses.replace(PLAN, without_leave=["a", "c"])
        return {it.kind for it in checker.check(History(plan, list(records)))}

    def restart(self, agent: str, at: float = 10, until: float = 12) -> Down:
        return Down(at, until, agent, "restart", gone=at + 1, started=until)

    def test_failure_needs_a_crash_or_whole_pause(self) -> None:
        for event, instance in (("member-failed", ""), ("gone", "worker-4")):
            handled, false = Handled(16, "c", "a", event, instance), {f"false {event}"}
            self.assertEqual(self.kinds(handled, self.restart("a"), self.restart("c")), false)
            self.assertEqual(self.kinds(handled, self.restart("a", until=30)), set())
            self.assertEqual(self.kinds(handled, down(10, 12)), set())
            self.assertEqual(self.kinds(handled, Fault(10, 30, "cut", ["a"])), set())
            self.assertEqual(self.kinds(handled, Fault(14, 30, "cut", ["a"])), false)

    def test_leave_is_no_failure(self) -> None:
        for member, event, expected in (
            ("b", "member-leave", set()),
            ("b", "member-failed", {"false member-failed"}),
            ("a", "member-leave", {"false member-leave"}),
        ):
            handled = Handled(11, "c", member, event)
            self.assertEqual(self.kinds(self.restart(member), handled), expected)
        self.assertEqual(self.kinds(self.restart("b"), Handled(11, "c", "b", "gone", "x")), set())

    def test_only_a_fault_delays_a_report(self) -> None:
        history = (down(10, 12), Handled(50, "c", "a", "member-failed"))
        self.assertEqual(self.kinds(*history), {"false member-failed"})
        self.assertEqual(self.kinds(*history, self.restart("c", 11, 45)), set())

    def test_restart_without_contact_shows_no_failure(self) -> None:
        history = (self.restart("c"), Handled(30, "c", "a", "member-failed"))
        self.assertEqual(self.kinds(*history, Fault(9, 60, "cut", ["c"])), {"false member-failed"})
        self.assertEqual(self.kinds(*history, Fault(9, 60, "cut", ["b", "c"])), set())
        self.assertEqual(self.kinds(*history, Fault(0, 60, "cut", ["c"])), set())

    def test_removed_instance_may_be_gone(self) -> None:
        added = change(0, "v1", "acknowledged", "service added-5")
        history = (added, Handled(30, "c", "a", "gone", "added-5"))
        self.assertEqual(self.kinds(*history), {"false gone"})
        removed = change(29, None, "acknowledged", "service added-5")
        self.assertEqual(self.kinds(*history, removed), set())

    def test_only_a_stale_answer_may_be_partial(self) -> None:
        restarts = (self.restart("a"), self.restart("c"))
        stale = dataclasses.replace(answer(13, WEB_B), is_stale=True)
        self.assertEqual(self.kinds(*restarts, answer(13, WEB_B)), self.REMOVED)
        self.assertEqual(self.kinds(*restarts, stale), set())
        self.assertEqual(self.kinds(self.restart("a"), stale), self.REMOVED)
        empty = dataclasses.replace(stale, service="db", ports=[])
        self.assertEqual(self.kinds(*restarts, empty), self.REMOVED)
        self.assertEqual(self.kinds(*restarts, answer(13, error="doubt")), set())

    def test_list_is_complete_or_an_error(self) -> None:
        for client, names in (
            ("prometheus", ["web-1", "web-2"]),
            ("health/state", ["web-1", "web-2"]),
            ("catalog/nodes", ["a", "b", "c"]),
            ("catalog/services", ["db", "web"]),
        ):
            history = (Fault(9, 60, "cut", ["c"]), self.restart("c"))
            whole = Listing(40, 40, "c", client, names)
            short = dataclasses.replace(whole, names=names[1:])
            self.assertEqual(self.kinds(*history, whole), set())
            self.assertEqual(self.kinds(*history, short), self.REMOVED)
            self.assertEqual(self.kinds(*history, down(35, 60), short), set())
            self.assertEqual(self.kinds(*history, Listing(40, 40, "c", client, [], "doubt")), set())

    def test_error_for_a_list_needs_a_reason(self) -> None:
        self.assertEqual(self.kinds(Listing(40, 40, "c", "prometheus", [], "doubt")), {"no answer"})

    def test_leaving_agent_keeps_its_own_instances(self) -> None:
        last = Answer(10.5, 10.5, "b", "watch", "web", [WEB_A])
        self.assertEqual(self.kinds(self.restart("b"), last), {"removed by a stop"})
        self.assertEqual(self.kinds(self.restart("b"), answer(10.5, WEB_A)), set())

    def test_leaving_agent_keeps_its_own_host(self) -> None:
        for names, expected in (([], {"removed by a stop"}), (["b"], set())):
            last = Listing(9, 10.5, "b", "catalog/node", names)
            self.assertEqual(self.kinds(self.restart("b"), last), expected)

    def test_stop_without_a_leave_is_not_evident(self) -> None:
        self.assertEqual(self.kinds(self.restart("a", until=60), answer(18, WEB_A, WEB_B)), set())

    def test_later_upgrade_excuses_nothing(self) -> None:
        history = (self.restart("c"), answer(13, WEB_B), Handled(13, "c", "a", "member-failed"))
        upgrade = Down(50, 51, "c", "upgrade", 50, 51)
        self.assertEqual(self.kinds(*history, upgrade), {"false member-failed", *self.REMOVED})


class WholeHistory(unittest.TestCase):
    def test_clean_history_passes(self) -> None:
        history: list[Record] = [
            answer(1, WEB_A, WEB_B),
            change(2, "v1", "acknowledged"),
            Fault(10, 30, "crash", ["a"]),
            down(10, 30),
            death(11),
            answer(20, WEB_B),
            Request(20, 20, "a", "/healthz", "refused"),
            Request(20, 20, "c", "/healthz"),
            reading(60, "v1"),
            answer(60, WEB_A, WEB_B),
            *(View(70, it, AGREED) for it in PLAN.agents),
            Resources(70, "a", LEVEL, LEVEL),
        ]
        self.assertEqual(kinds(*history), [])

    def test_close_violations_are_one_incident(self) -> None:
        found = checker.check(History(PLAN, [answer(at, WEB_B) for at in (1, 2, 3, 50)]))
        self.assertEqual([(it.at, it.until, it.count) for it in found], [(1, 3, 3), (50, 50, 1)])

    def test_circumstances_mark_faults_of_other_hosts(self) -> None:
        faults = [Fault(1, 9, "full disk", ["a"]), Fault(1, 9, "stalling disk", ["b"])]
        (found,) = checker.check(History(PLAN, [*faults, answer(5, WEB_B)]))
        self.assertEqual(found.during, {"udp", "full disk", "stalling disk elsewhere"})


class Verdicts(unittest.TestCase):
    def test_death_without_a_fault_is_false(self) -> None:
        self.assertEqual(kinds(death(10)), ["false death"])

    def test_only_a_long_silence_justifies_a_death(self) -> None:
        for kind in ("pause", "cut", "rejects all"):
            with self.subTest(kind):
                self.assertEqual(kinds(Fault(10, 13, kind, ["a"]), death(13)), ["false death"])
                self.assertEqual(kinds(Fault(10, 40, kind, ["a"]), death(12)), ["false death"])
                self.assertEqual(kinds(Fault(10, 40, kind, ["a"]), death(17)), [])

    def test_silences_in_a_row_add_up(self) -> None:
        self.assertEqual(
            kinds(Fault(0, 3, "cut", ["a"]), Fault(3, 7, "pause", ["a"]), death(7)), []
        )

    def test_gossiped_death_has_the_first_cause(self) -> None:
        first = Logged(9, "b", "INFO", "member died", {"member": "a", "cause": "crashed"})
        gossiped = death(10)
        gossiped.fields["reason"] = "rumor"
        found = checker.check(History(PLAN, [first, gossiped]))
        self.assertEqual([(it.cause, it.count) for it in found], [("crashed", 2)])

    def test_old_silence_justifies_nothing(self) -> None:
        self.assertEqual(kinds(Fault(0, 10, "cut", ["a"]), death(40)), ["false death"])

    def test_blocked_udp_silences_only_quic(self) -> None:
        history = (Fault(0, 30, "blocked udp", ["a"]), death(20))
        self.assertEqual(kinds(*history), ["false death"])
        self.assertEqual(kinds(*history, transport="quic"), [])
        self.assertEqual(kinds(*history, Fault(0, 30, "blocked tcp", ["a"])), [])

    def test_lack_of_descriptors_is_no_silence(self) -> None:
        self.assertEqual(kinds(Fault(0, 30, "few descriptors", ["a"]), death(20)), ["false death"])


class HealthyInstances(unittest.TestCase):
    MISSING = ["healthy instance missing"]

    def test_untouched_instance_must_be_in_the_answer(self) -> None:
        self.assertEqual(kinds(answer(10, WEB_B)), self.MISSING)

    def test_fault_excuses_only_its_own_hosts(self) -> None:
        for host, expected in (("a", []), ("c", []), ("b", self.MISSING)):
            self.assertEqual(kinds(Fault(0, 20, "loss", [host]), answer(10, WEB_B)), expected)

    def test_excuse_ends_after_the_fault(self) -> None:
        self.assertEqual(kinds(Fault(0, 20, "loss", ["a"]), answer(60, WEB_B)), self.MISSING)

    def test_host_may_be_avoided_until_its_probes_are_clean(self) -> None:
        for kind, expected in (("loss", []), ("blocked udp", self.MISSING)):
            self.assertEqual(kinds(Fault(0, 20, kind, ["a"]), answer(45, WEB_B)), expected)

    def test_avoiding_removes_at_most_half(self) -> None:
        history = (Fault(0, 20, "loss", ["a"]), answer(45, service="db"))
        self.assertEqual(kinds(*history), self.MISSING)

    def test_second_death_allows_a_quiet_time(self) -> None:
        def crash(at: float) -> list[Record]:
            joined = Logged(at + 2, "c", "INFO", "member joined", {"member": "a"})
            return [down(at, at + 2), death(at + 1), joined]

        self.assertEqual(kinds(*crash(10), answer(40, WEB_B)), self.MISSING)
        self.assertEqual(kinds(*crash(0), *crash(10), answer(40, WEB_B)), [])
        self.assertEqual(kinds(*crash(0), *crash(10), answer(50, WEB_B)), self.MISSING)

    def test_silent_resolver_touches_only_checks_by_name(self) -> None:
        fault = Fault(0, 20, "silent resolver", ["a"])
        self.assertEqual(kinds(fault, answer(10, service="db")), [])
        self.assertEqual(kinds(fault, answer(10, WEB_B)), self.MISSING)

    def test_reload_and_disk_touch_no_instance(self) -> None:
        for kind in ("reload", "full disk", "stalling disk"):
            self.assertEqual(kinds(Fault(9, 11, kind, ["a"]), answer(10, WEB_B)), self.MISSING)

    def test_only_a_full_answer_may_be_truncated(self) -> None:
        plan = dataclasses.replace(PLAN, instances=[Instance("a", "web", it) for it in range(1500)])
        for count, expected in ((0, self.MISSING), (30, self.MISSING), (1_328, [])):
            truncated = dataclasses.replace(answer(10, *range(count)), is_truncated=True)
            found = checker.check(History(plan, [truncated]))
            self.assertEqual([it.kind for it in found], expected)

    def test_valid_report_outlasts_a_restart(self) -> None:
        history = (Report(0, 0, WORKER, True, True), down(10, 11))
        self.assertEqual(kinds(*history, answer(40, service="worker")), self.MISSING)
        self.assertEqual(kinds(*history, answer(70, service="worker")), [])

    def test_report_needs_a_disk_to_outlast_a_restart(self) -> None:
        history = (Report(1, 1, WORKER, True, True), down(10, 11), answer(40, service="worker"))
        self.assertEqual(kinds(Fault(0, 10, "full disk", ["a"]), *history), [])
        self.assertEqual(kinds(Fault(0, 2, "full disk", ["a"]), *history), self.MISSING)

    def test_added_instance_must_arrive(self) -> None:
        added = change(0, "v1", "acknowledged", "service added-5")
        self.assertEqual(kinds(added, answer(1, service="added")), [])
        self.assertEqual(kinds(added, answer(10, service="added")), self.MISSING)

    def test_port_of_another_service_is_wrong(self) -> None:
        self.assertEqual(kinds(answer(10, WEB_A, WEB_B, DB)), ["wrong instance"])

    def test_request_must_succeed_while_all_are_healthy(self) -> None:
        failed = Request(10, 10, "c", "haproxy", "status 503")
        self.assertEqual(kinds(failed), ["request fails"])
        self.assertEqual(kinds(failed, Fault(9, 20, "service fails", ["a"], "web")), [])

    def test_request_must_succeed_with_many_instances(self) -> None:
        plan = dataclasses.replace(PLAN, instances=[Instance("a", "web", it) for it in range(150)])
        (found,) = checker.check(History(plan, [Request(10, 10, "c", "haproxy", "status 503")]))
        self.assertEqual(found.text, "a request through HAProxy to 150 instances fails: status 503")


class FailedInstances(unittest.TestCase):
    STAYS = ["failed instance stays"]

    def test_failing_instance_leaves_in_time(self) -> None:
        fault = Fault(0, 60, "service hangs", ["a"], "web")
        self.assertEqual(kinds(fault, answer(5, WEB_A, WEB_B)), [])
        self.assertEqual(kinds(fault, answer(15, WEB_A, WEB_B)), self.STAYS)

    def test_only_an_isolated_agent_may_be_stale(self) -> None:
        stale = dataclasses.replace(answer(30, WEB_A, WEB_B), is_stale=True)
        self.assertEqual(kinds(down(0, 60), stale), ["failed host stays"])
        self.assertEqual(kinds(down(0, 60), down(0, 60, "b"), stale), [])
        self.assertEqual(kinds(down(0, 60), Fault(0, 60, "cut", ["c"]), stale), [])

    def test_tcp_check_sees_only_a_closed_port(self) -> None:
        for kind, expected in (("service hangs", []), ("service restarts", self.STAYS)):
            history = (Fault(0, 60, kind, ["a"], "db"), answer(30, DB, service="db"))
            self.assertEqual(kinds(*history), expected)

    def test_expired_report_takes_the_instance_out(self) -> None:
        report = Report(0, 0, WORKER, True, True)
        self.assertEqual(kinds(report, answer(70, WORKER, service="worker")), self.STAYS)

    def test_maintenance_takes_the_instance_out(self) -> None:
        maintenance = change(0, "on", "acknowledged", "maintenance web-1")
        self.assertEqual(kinds(maintenance, answer(10, WEB_B)), [])
        self.assertEqual(kinds(maintenance, answer(10, WEB_A, WEB_B)), self.STAYS)

    def test_crash_shows_sooner_than_silence(self) -> None:
        cut, stays = Fault(0, 60, "cut", ["a"]), ["failed host stays"]
        self.assertEqual(kinds(down(0, 60), answer(10, WEB_A, WEB_B)), stays)
        self.assertEqual(kinds(cut, answer(10, WEB_A, WEB_B)), [])
        self.assertEqual(kinds(cut, answer(30, WEB_A, WEB_B)), stays)

    def test_host_may_return_while_its_cut_ends(self) -> None:
        self.assertEqual(kinds(Fault(0, 60, "cut", ["a"], ramp=3), answer(58, WEB_A, WEB_B)), [])

    def test_returning_host_may_revive_a_failed_one(self) -> None:
        cuts = (Fault(0, 30, "cut", ["a", "b"]), Fault(25, 90, "cut", ["a"]))
        self.assertEqual(kinds(*cuts, answer(32, WEB_A, WEB_B)), [])
        self.assertEqual(kinds(*cuts, answer(60, WEB_A, WEB_B)), ["failed host stays"])

    def test_restarted_agent_must_not_say_none(self) -> None:
        self.assertEqual(kinds(down(0, 1, "c"), answer(2))[0], "none in doubt")
        self.assertEqual(kinds(down(0, 1, "c"), answer(2, error="doubt")), [])

    def test_check_explains_more_than_an_unknown_member(self) -> None:
        starts = [Logged(0, it, "INFO", "agent started", {}) for it in "ca"]
        for count, cause in ((1, "member unknown"), (2, "no result since the start")):
            found = checker.check(History(PLAN, [down(0, 1, "c"), *starts[:count], answer(2)]))
            self.assertEqual([it.cause for it in found if it.kind == "none in doubt"], [cause])

    def test_isolated_agent_may_lack_a_new_instance(self) -> None:
        added = change(5, "v1", "acknowledged", "service added-5")
        self.assertEqual(kinds(Fault(0, 60, "cut", ["c"]), added, answer(30, service="added")), [])

    def test_only_a_partition_may_say_none(self) -> None:
        self.assertEqual(kinds(Fault(0, 60, "cut", ["c"]), answer(30)), ["none in doubt"])
        self.assertEqual(kinds(Fault(0, 60, "cut", ["b", "c"]), answer(30)), [])


class Changes(unittest.TestCase):
    def test_acknowledged_change_survives_a_crash(self) -> None:
        history = (change(0, "v1", "acknowledged"), down(1, 2))
        self.assertEqual(kinds(*history, reading(20, "v1")), [])
        self.assertEqual(kinds(*history, reading(20, None)), ["acknowledged change lost"])

    def test_acknowledged_key_survives_an_upgrade(self) -> None:
        written, lost = change(0, "v1", "acknowledged", "key k"), reading(20, None, "key k")
        self.assertEqual(kinds(written, down(1, 2), lost), ["acknowledged change lost"])
        upgrade = dataclasses.replace(down(1, 2), kind="upgrade")
        self.assertEqual(kinds(written, upgrade, lost), ["acknowledged change lost"])

    def test_refused_change_has_changed_nothing(self) -> None:
        history = (Fault(0, 9, "full disk", ["a"]), change(1, "v1", "refused"))
        self.assertEqual(kinds(*history, reading(20, None)), [])
        self.assertEqual(kinds(*history, reading(20, "v1")), ["refused change applied"])

    def test_open_outcome_allows_both_values(self) -> None:
        history = (Fault(0, 1, "pause", ["a"]), change(0, "v1", "open"))
        for value in ("v1", None):
            self.assertEqual(kinds(*history, reading(20, value)), [])

    def test_only_a_restart_undoes_unstored_maintenance(self) -> None:
        subject, lost = "maintenance web-1", ["acknowledged change lost"]
        history = (
            Fault(0, 9, "full disk", ["a"]),
            Change(1, 1, "a", subject, "on", "open", "warning: changed, but not stored yet"),
            reading(50, None, subject),
        )
        self.assertEqual(kinds(*history), lost)
        self.assertEqual(kinds(*history, down(8, 10)), [])
        self.assertEqual(kinds(*history, down(20, 21)), lost)

    def test_open_outcome_needs_a_reason(self) -> None:
        for host, expected in (("a", []), ("b", ["change left open"])):
            fault = Fault(0, 9, "stalling disk", [host])
            self.assertEqual(kinds(fault, change(1, "v1", "open")), expected)

    def test_each_agent_is_read_after_its_start(self) -> None:
        plan = dataclasses.replace(PLAN, commands=[Command(0, "a", "meta", "m", "v1")])

        def unread(*records: Record) -> list[str]:
            found = checker.check(History(plan, list(records)))
            return [it.member for it in found if it.kind == "changes not read"]

        self.assertEqual(unread(), PLAN.agents)
        history: list[Record] = [*(Reading(5, 5, it, {}) for it in PLAN.agents), down(10, 11)]
        self.assertEqual(unread(*history), ["a"])
        # A reading right after the start is not compared with the changes.
        self.assertEqual(unread(*history, reading(12, None)), ["a"])
        self.assertEqual(unread(*history, reading(20, None)), [])

    def test_refusal_needs_a_reason(self) -> None:
        self.assertEqual(kinds(change(1, "v1", "refused")), ["valid change refused"])
        self.assertEqual(kinds(change(1, None, "refused")), [])

    def test_full_disk_must_not_prevent_maintenance(self) -> None:
        history = (Fault(0, 9, "full disk", ["a"]), change(1, "on", "refused", "maintenance web-1"))
        self.assertEqual(kinds(*history), ["valid change refused"])


class Events(unittest.TestCase):
    SENT = Event(10, 10.1, "a", "v1", "acknowledged")
    A, B, C = (Delivery(10.2, it, "a", "v1", 5) for it in "abc")

    def test_each_untouched_agent_gets_the_event(self) -> None:
        self.assertEqual(kinds(self.SENT, self.A, self.B, self.C), [])
        self.assertEqual(kinds(self.SENT, self.B, self.C), ["event missing"])
        late = dataclasses.replace(self.C, at=20)
        self.assertEqual(kinds(self.SENT, self.A, self.B, late), ["event missing"])

    def test_fault_excuses_only_sender_and_receiver(self) -> None:
        for host, expected in (("a", []), ("c", []), ("b", ["event missing"])):
            fault = Fault(0, 20, "loss", [host])
            self.assertEqual(kinds(fault, self.SENT, self.A, self.B), expected)

    def test_no_fault_may_repeat_an_event(self) -> None:
        history = (self.SENT, self.A, self.B, self.C, dataclasses.replace(self.C, at=30))
        self.assertEqual(kinds(*history, Fault(0, 40, "loss", ["c"])), ["wrong event"])
        self.assertEqual(kinds(*history, down(20, 25, "c")), ["wrong event"])

    def test_refused_or_unknown_event_must_not_arrive(self) -> None:
        refused = dataclasses.replace(self.SENT, outcome="refused")
        self.assertEqual(kinds(self.B), ["wrong event"])
        self.assertEqual(kinds(refused, self.B), ["no answer", "wrong event"])
        self.assertEqual(kinds(refused, self.B, down(10, 11)), [])

    def test_only_a_restarted_agent_may_be_unjoined(self) -> None:
        refused = Event(50, 62, "a", "v1", "refused", "this agent has not joined its cluster")
        self.assertEqual(kinds(refused, Fault(0, 70, "cut", ["a"])), ["no answer"])
        self.assertEqual(kinds(refused, Fault(0, 70, "cut", ["a"]), down(5, 6)), [])
        self.assertEqual(kinds(refused, Fault(0, 70, "cut", ["b", "c"]), down(5, 6)), [])

    def test_later_event_has_a_higher_lamport_time(self) -> None:
        for lamport_time, expected in ((6, []), (5, ["wrong event"])):
            later = [Delivery(12.2, it, "b", "v2", lamport_time) for it in "abc"]
            sent = Event(12, 12.1, "b", "v2", "acknowledged")
            self.assertEqual(kinds(self.SENT, self.A, self.B, self.C, sent, *later), expected)


class Queries(unittest.TestCase):
    def query(self, *answers: str, error: str = "") -> Query:
        """Each answer is the letter of its member, and then its payload."""
        return Query(10, 11, "a", [list(it) for it in answers], error)

    def test_each_untouched_agent_answers(self) -> None:
        self.assertEqual(kinds(self.query("aa", "bb", "cc")), [])
        for host, expected in (("a", []), ("c", []), ("b", ["answer missing"])):
            self.assertEqual(kinds(Fault(0, 20, "loss", [host]), self.query("aa", "bb")), expected)

    def test_each_member_gives_its_own_answer_once(self) -> None:
        self.assertEqual(kinds(self.query("aa", "bb", "cb")), ["wrong answer"])
        self.assertEqual(kinds(self.query("aa", "bb", "cc", "cc")), ["wrong answer"])

    def test_error_needs_a_hindered_agent(self) -> None:
        failed = self.query(error="no result")
        self.assertEqual(kinds(failed, Fault(0, 20, "cut", ["a"])), ["no answer"])
        self.assertEqual(kinds(failed, Fault(0, 20, "pause", ["a"])), [])


class Availability(unittest.TestCase):
    def test_api_answers_unless_the_process_is_hindered(self) -> None:
        failed = Request(5, 10, "a", "/healthz", "timed out")
        self.assertEqual(kinds(failed, Fault(0, 20, "stalling disk", ["a"])), ["no answer"])
        self.assertEqual(kinds(failed, Fault(0, 20, "pause", ["a"])), [])

    def test_doubt_needs_a_reason(self) -> None:
        self.assertEqual(kinds(answer(10, error="doubt")), ["no answer"])

    def test_error_for_a_lost_service_needs_half_of_the_members(self) -> None:
        error = dataclasses.replace(answer(10, service="db", error="doubt"), is_stale=True)
        self.assertEqual(kinds(error, Fault(0, 20, "cut", ["a", "b"])), [])
        self.assertEqual(kinds(error, Fault(0, 20, "cut", ["a"])), ["no answer"])

    def test_full_disk_must_not_prevent_a_restart(self) -> None:
        failed = Exit(5, "a", "No space left on device")
        self.assertEqual(kinds(failed), ["agent ends"])
        self.assertEqual(kinds(failed, Fault(0, 9, "full disk", ["a"])), ["agent ends"])

    def test_panic_is_a_violation(self) -> None:
        self.assertEqual(kinds(Logged(1, "a", "ERROR", "thread 'main' panicked at")), ["panic"])

    def test_stop_takes_ten_seconds_at_most(self) -> None:
        self.assertEqual(kinds(Down(0, 16, "a", "restart", gone=15, started=15)), ["slow stop"])


class Recovery(unittest.TestCase):
    def test_views_must_be_equal(self) -> None:
        views = [View(90, it, AGREED | {"key k of a": "v2"}) for it in "ab"]
        self.assertEqual(kinds(*views, View(90, "c", AGREED)), ["no agreement"])

    def test_agreement_on_a_death_is_not_enough(self) -> None:
        views = [View(90, it, AGREED | {"member a": "dead"}) for it in "bc"]
        self.assertEqual(kinds(*views), ["no agreement"] * 2)

    def test_descriptors_return_to_their_level(self) -> None:
        leak = Resources(90, "a", LEVEL, LEVEL | {"descriptors": 100})
        self.assertEqual(kinds(leak), ["resources kept"])


class Load(unittest.TestCase):
    def excuse(self, *records: Record) -> str:
        (found,) = checker.check(History(PLAN, list(records)))
        return found.excuse

    def test_stall_is_named_as_the_excuse(self) -> None:
        self.assertIn("a waiting for 2.0 s", self.excuse(Stall(7, 9, "a", 2), death(10)))

    def test_short_old_or_unrelated_stall_excuses_nothing(self) -> None:
        for stall in (Stall(48, 49, "a", 0.3), Stall(7, 9, "a", 2), Stall(47, 49, "b", 2)):
            self.assertEqual(self.excuse(stall, death(50)), "")

    def test_stall_excuses_no_lasting_violation(self) -> None:
        answers = (answer(at, WEB_B) for at in range(10, 90, 5))
        self.assertEqual(self.excuse(Stall(7, 9, "a", 2), *answers), "")

    def test_longer_incident_needs_more_lost_time(self) -> None:
        answers = [answer(at, WEB_B) for at in range(10, 31, 5)]
        self.assertEqual(self.excuse(Stall(7, 9, "a", 1.1), *answers), "")
        self.assertNotEqual(self.excuse(Stall(5, 9, "a", 4), *answers), "")
        self.assertNotEqual(self.excuse(Stall(7, 9, "a", 1.1), Stall(19, 22, "a", 3), *answers), "")

    def test_slow_check_needs_longer_to_recover(self) -> None:
        slow = Instance("a", "web", WEB_A, "http", interval=5, successes=3)
        records: list[Record] = [Stall(7, 9, "a", 1.1), *(answer(at) for at in range(10, 31, 5))]
        (found,) = checker.check(History(dataclasses.replace(PLAN, instances=[slow]), records))
        self.assertNotEqual(found.excuse, "")

    def test_cause_other_than_load_is_never_excused(self) -> None:
        crashed = Logged(10, "c", "INFO", "member died", {"member": "a", "cause": "crashed"})
        full = Change(10, 10, "a", "meta m", "v1", "refused", "No space left on device")
        short = Request(10, 10, "a", "/healthz", "status 500: Too many open files")
        for record in (crashed, full, short):
            self.assertEqual(self.excuse(Stall(5, 9, "run", 4), record), "")

    def test_only_concerned_agents_excuse_a_disagreement(self) -> None:
        for topic in ("member a", "metadata of a", "key k of a", "service db"):
            views = [View(90, it, AGREED | {topic: "alive"}) for it in "ab"]
            views.append(View(90, "c", AGREED | {topic: "other"}))
            self.assertIn("a waiting", self.excuse(Stall(85, 89, "a", 4), *views))
            self.assertIn("c waiting", self.excuse(Stall(85, 89, "c", 4), *views))
            self.assertEqual(self.excuse(Stall(85, 89, "b", 4), *views), "")

    def test_excused_disagreement_hides_no_other(self) -> None:
        view = View(90, "c", AGREED | {"member a": "suspect", "member b": "suspect"})
        found = checker.check(History(PLAN, [Stall(85, 89, "a", 4), view]))
        self.assertEqual([bool(it.excuse) for it in found], [True, False])

    def test_lost_change_is_never_excused(self) -> None:
        history = (change(0, "v1", "acknowledged"), Stall(15, 19, "run", 4), reading(20, None))
        self.assertEqual(self.excuse(*history), "")
