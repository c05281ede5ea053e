"""Tests of the page in a real browser: pages, the keyboard's focus in its lists, and filters."""

from __future__ import annotations

import unittest
from typing import Any

from page_test import INFO, FakeAgentTest, member
from selenium.webdriver.common.keys import Keys
from services_test import instance
from support import until

FOCUS = "return document.activeElement.id || document.activeElement.textContent"
SERVICES = "return [...document.querySelectorAll('.service h3 bdi')].map((it) => it.textContent)"


def named(*names: str) -> list[dict[str, Any]]:
    return [member(number + 1) | {"name": name} for number, name in enumerate(names)]


class ListTest(FakeAgentTest):
    def with_instances(
        self, instances: list[dict[str, Any]], members: list[dict[str, Any]] | None = None
    ) -> None:
        info = {**INFO, "services": {"services": len(instances)}}
        members = members or [member(number + 1) for number in range(100)]
        self.fake(members, info=info, more={"/v1/services": {"instances": instances}})
        until("both lists are shown", lambda: self.rows() and self.text("#service-list li"))


class Lists(ListTest):
    def test_url_of_the_services_leads_to_them(self) -> None:
        self.emulate(390, 700)
        self.with_instances([instance(f"s{number}", number) for number in range(40)])
        url = self.driver.current_url
        self.driver.get("about:blank")
        self.driver.get(f"{url}#services")
        until("they have the focus", lambda: self.js(FOCUS) == "services")
        self.assertEqual(len(self.rows()), 50)
        self.assertTrue(self.is_in_view("#services-title") and self.is_in_view(".service h3"))
        self.js("scrollTo(0, 0)")
        self.asked_again(self.agents[-1], "/v1/services")
        self.assertEqual(self.js("return scrollY"), 0, "the page scrolls only once")

    def test_long_names_differ_on_a_phone(self) -> None:
        self.emulate(390, 844)
        host = "production-eu-central-1-storefront-{}-worker-{}.compute.internal.example.com"
        names = [host.format(kind, number) for kind in ["cart", "search"] for number in [1, 2, 22]]
        # These differ in more places than a short name has.
        names += [f"{'x' * (50 + 3 * at)}y{'x' * (200 - 3 * at)}" for at in range(30)]
        self.fake(named(*names))
        until("all members are rows", lambda: len(self.rows()) == len(names))
        self.picture("long-names-phone")
        shown = [row.removesuffix(":alive") for row in self.rows()]
        self.assertEqual(len(set(shown)), len(names), shown)
        for row, words in zip(shown, ["cart r-1.", "cart r-2.", "cart r-22.", "search r-1."]):
            self.assertTrue(len(row) <= 40 and all(it in row for it in words.split()), row)
        self.assertLessEqual(self.js("return document.documentElement.scrollWidth"), 390)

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
        self.assertEqual(self.js(labels), ["priority 0", "t2", "t1"])


class Filters(ListTest):
    def search(self, field: str, text: str) -> None:
        self.one(field).clear()
        self.one(field).send_keys(text)

    def services_with(self, text: str) -> list[str]:
        self.search("#service-filter", text)
        return list(self.js(SERVICES))

    def members_with(self, text: str) -> list[str]:
        self.search("#filter", text)
        return [row.rpartition(":")[0] for row in self.rows()]

    def test_exact_name_comes_first(self) -> None:
        names = [*(f"api-web-{number}" for number in range(1, 201)), "web"]
        self.with_instances([instance(name, 1) for name in names], named(*names))
        for found in [self.members_with("Web"), self.services_with("Web")]:
            self.assertEqual(found[:3], ["web", "api-web-1", "api-web-2"])
        self.assertEqual(self.text("#member-count"), "201 members")

    def test_status_ranks_before_a_name(self) -> None:
        instances = [instance("down", 1), instance("downloads", 1, "warning"), instance("main", 1)]
        members = named("dead", "deadline", "z")
        members[2]["state"] = "dead"
        self.with_instances([*instances, instance("web", 1, "maintenance")], members)
        self.assertEqual(self.services_with("down"), ["web", "down", "downloads"])
        self.assertEqual(self.services_with("dow"), ["web", "downloads", "down"])
        self.assertEqual(self.services_with("main"), ["main", "web"], "it only begins a status")
        self.one("#head .name button").click()
        self.assertEqual(self.members_with("dead"), ["z", "dead", "deadline"])

    def test_each_status_finds_its_services(self) -> None:
        self.with_instances(
            [
                instance("a", 1, "critical"),
                instance("b", 1, "critical"),
                instance("b", 2),
                instance("c", 1, "warning"),
                instance("d", 1, "starting"),
                instance("e", 1, "maintenance"),
                instance("f", 1) | {"avoided": "lossy"},
                instance("g", 1) | {"stale": True},
                instance("h", 1) | {"role": "active"},
                instance("h", 2) | {"priority": 2, "role": "backup"},
                instance("i", 1, "maintenance") | {"failed_deploy": True},
            ]
        )
        for status, services in {
            "down": "adei",
            "degraded": "b",
            "failing": "abi",
            "failed": "abi",
            "fail": "abi",
            "failed deploy": "i",
            "unhealthy": "abdei",
            "critical": "ab",
            "warning": "c",
            "starting": "d",
            "maintenance": "ei",
            "avoided": "f",
            "stale": "g",
            "backup": "h",
            "idle": "h",
            "active": "h",
            "gets clients": "h",
            "up": "bcfgh",
            "passing": "bfgh",
            "healthy": "bcfgh",
            "down failing": "ai",
        }.items():
            self.assertEqual("".join(sorted(self.services_with(status))), services, status)

    def test_each_status_finds_its_members(self) -> None:
        members = [it | {"paths": {"stream": None}} for it in named(*"uvwxy")]
        for it, state in zip(members, ["suspect", "dead", "left"]):
            it["state"] = state
        members[3] |= {"standby": True, "paths": {"stream": {"state": "failing"}}}
        members[4] |= {"unreachable_since": INFO["started"], "paths": {"stream": {"state": "ok"}}}
        self.with_instances([instance("web", 1)], members)
        for status, names in {
            "suspect": "u",
            "dead": "v",
            "down": "v",
            "unhealthy": "vu",
            "healthy": "xy",
            "left": "w",
            "alive": "xy",
            "standby": "x",
            "failing": "x",
            "ok": "y",
            "unreachable": "y",
            # A letter of a name finds no status.
            "u": "u",
        }.items():
            self.assertEqual("".join(self.members_with(status)), names, status)

    def test_accents_do_not_matter(self) -> None:
        names = ["z\u00fcrich-1", "Sa\u0303o-Paulo", "\u0141\u00f3d\u017a", "malmo", "ΟΔΟΣΑ"]
        instances = [instance(f"s{at}", at) | {"member": name} for at, name in enumerate(names)]
        self.with_instances(instances, named(*names))
        for at, typed in enumerate(["zurich", "s\u00e3o", "lodz", "Malm\u00f6", "ΟΔΟΣ"]):
            self.assertEqual(self.members_with(typed), [names[at]])
            self.assertEqual(self.services_with(typed), [f"s{at}"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
