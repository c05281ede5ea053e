"""Tests of the page in a real browser: pages and the keyboard's focus in its lists."""

from __future__ import annotations

import unittest
from typing import Any

from page_test import INFO, FakeAgentTest, member
from selenium.webdriver.common.keys import Keys
from services_test import instance
from support import until

FOCUS = "return document.activeElement.id || document.activeElement.textContent"


class Lists(FakeAgentTest):
    def with_instances(self, instances: list[dict[str, Any]]) -> None:
        info = {**INFO, "services": {"services": len(instances)}}
        members = [member(number + 1) for number in range(100)]
        self.fake(members, info=info, more={"/v1/services": {"instances": instances}})
        until("both lists are shown", lambda: self.rows() and self.text("#service-list li"))

    def test_next_page_begins_in_view_and_keeps_the_focus(self) -> None:
        self.emulate(390, 700)
        self.with_instances([instance(f"s{number}", number) for number in range(40)])
        for button, panel, first in [
            ("next", "#members", "#rows tr"),
            ("service-next", "#services", "#service-list li"),
        ]:
            self.js("document.querySelector(arguments[0]).scrollIntoView(false)", panel)
            before = self.text(first)
            self.one(f"#{button}").send_keys(Keys.ENTER)
            self.assertNotEqual(self.text(first), before)
            self.assertTrue(self.is_in_view(first), first)
            self.assertTrue(self.is_in_view(f"#{button}"), button)
            self.assertEqual(self.js(FOCUS), button, "also on the last page")

    def test_focus_stays_on_its_instance(self) -> None:
        instances = [instance(f"s{number}", number) for number in range(3)]
        self.with_instances(instances)
        self.js("document.querySelector('#service-list [data-member=node-1]').focus()")
        for failing in [2, 1]:
            instances[failing]["status"] = "critical"
            until("it is first", lambda: self.text("#service-list h3 bdi") == f"s{failing}")
            self.assertEqual(self.js(FOCUS), "node-1")
        del instances[1]
        until("it is gone", lambda: self.text("#service-list h3 bdi") == "s2")
        self.assertEqual(self.js(FOCUS), "services")

    def test_visible_rows_of_a_large_cluster_stay_current(self) -> None:
        members = [member(number + 1) for number in range(400)]
        self.fake(members)
        until("the first page is shown", lambda: len(self.rows()) == 50)
        members[0]["round_trip_ms"] = members[50]["round_trip_ms"] = 777
        until("its row changes without an event", lambda: "777 ms" in self.text("#rows tr"))
        self.one("#next").click()
        until("so does the next page", lambda: "777 ms" in self.text("#rows tr"))
        until("nothing is marked", lambda: self.link() == "live")

    def test_priority_is_shown_once(self) -> None:
        backup = instance("web", 2) | {"priority": 0, "metadata": {"swim_priority": "0"}}
        self.with_instances([instance("web", 1), backup])
        labels = "return [...document.querySelectorAll('.instance .pair')].map((it) => it.textContent)"
        self.assertEqual(self.js(labels), ["t1", "priority 0", "t2"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
