"""Plans are repeatable, and the seeds together reach every fault and the documented limits."""

from __future__ import annotations

import dataclasses
import unittest
from collections import Counter

from lab.strain.history import Answer, History
from lab.strain.plan import FAULTS
from lab.strain.schedule import draw


class Schedule(unittest.TestCase):
    def test_equal_seeds_give_equal_plans(self) -> None:
        self.assertEqual(draw(1, 60), draw(1, 60))
        self.assertNotEqual(draw(1, 60).faults, draw(2, 60).faults)

    def test_plan_without_faults_keeps_all_else(self) -> None:
        self.assertEqual(draw(1, 60, has_faults=False), dataclasses.replace(draw(1, 60), faults=[]))

    def test_size_can_be_chosen(self) -> None:
        self.assertEqual(len(draw(1, 60, size=30).agents), 30)

    def test_naming_the_drawn_size_changes_nothing(self) -> None:
        plan = draw(1, 60)
        self.assertEqual(draw(1, 60, size=len(plan.agents)), plan)

    def test_seeds_reach_all_faults_and_limits(self) -> None:
        plans = [draw(seed, 60) for seed in range(60)]
        self.assertEqual({it.kind for plan in plans for it in plan.faults}, set(FAULTS))
        self.assertEqual({len(plan.agents) for plan in plans}, {6, 7, 8, 9, 10})
        self.assertEqual({plan.transport for plan in plans}, {"udp", "encrypted", "quic"})
        configured = Counter(
            (plan.seed, it.member) for plan in plans for it in plan.instances if not it.is_added
        )
        self.assertEqual(max(configured.values()), 4_096)

    def test_outages_restart_all_agents_also_during_cuts(self) -> None:
        plan = draw(1002973, 50, size=5)
        cut, *others = plan.faults
        first = [it for it in others if it.kind == "restart" and it.at == others[0].at]
        self.assertCountEqual([host for it in first for host in it.hosts], plan.agents)
        self.assertTrue(10 < max(it.until - it.at for it in first) < plan.tolerate_pause)
        self.assertTrue(cut.kind == "cut" and cut.at < first[0].at < cut.until)
        self.assertTrue(0 < len(plan.without_leave) < len(plan.agents))

    def test_history_survives_its_file(self) -> None:
        plan = draw(1, 60)
        history = History(plan, [Answer(-1, 0, "a0", "dns", "web", [1, 2]), *plan.faults])
        self.assertEqual(History.load(history.dump()), history)
