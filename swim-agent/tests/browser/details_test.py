"""Tests of the page in a real browser: the details of a member, and the events."""

from __future__ import annotations

import json
import unittest

from look_test import LINES
from page_test import FakeAgentTest, happened, member
from selenium.webdriver.common.action_chains import ActionChains
from support import PageTest, until

STATE = "#detail dd[data-key=State]"


class Details(PageTest):
    def test_state_changes_while_text_stays_selected(self) -> None:
        a, b, _ = self.cluster("a", "b", "c")
        b.swim("meta", "set", "role=database")
        self.driver.get(f"{a.url}#member=b")
        self.until_details("b", "database")
        self.js("getSelection().selectAllChildren(document.querySelector('dd[data-key=role] bdi'))")
        # Its section appears above the selection.
        b.swim("service", "add", "db", "--port=5432")
        self.until_details("b", "5432")
        b.end()
        until("it is dead", lambda: self.text(STATE).startswith("dead"))
        self.assertEqual(self.js("return getSelection().toString()"), "database")

    def test_long_keys_leave_room_for_values(self) -> None:
        a = self.agent("a", "--meta=failure-domain.beta.kubernetes.io/region=eu-central-1")
        a.swim("meta", "set", f"{'k' * 52}=eu-central-1a")
        a.swim("kv", "set", "k" * 100, "eu-central-1b")
        self.driver.get(f"{a.url}#member=a")
        self.until_details("a", "eu-central-1b")
        for width in [390, 1400]:
            self.emulate(width, 800)
            self.assertEqual(self.js(LINES, "#detail section dd bdi"), [1, 1, 1], width)

    def test_new_metadata_keeps_the_time_in_the_state(self) -> None:
        # Another member may be suspected on a busy machine, which rightly resets the time.
        a = self.agent("a")
        self.driver.get(f"{a.url}#member=a")
        until("it has been alive", lambda: a.members()["a"]["age_ms"] >= 5_000)
        a.swim("meta", "set", "role=database")
        until("the metadata is shown", lambda: self.text("dd[data-key=role]") == "database")
        self.assertRegex(self.text(STATE), r"alive for ([5-9] s|\d\d s|\d+ min)")

    def test_death_stays_in_view_among_200_services(self) -> None:
        a, _ = self.cluster("a", "c")
        config = self.lab.folder / "services.toml"
        services = (f'[[services]]\nname = "s{number}"\nport = 80\n' for number in range(200))
        config.write_text("".join(services))
        b = self.agent("b", "--join", a.bind, "--config", str(config))
        self.open(a)
        until("all are shown", lambda: "200 services" in self.text("#service-count"))
        b.end()
        folded = "200 instances on b are critical"
        # The second time, they are past events.
        for _ in range(2):
            until("they share an entry", lambda: folded in self.text("#events"))
            self.assertRegex(self.text("#events"), "b died(crashed|went silent)")
            self.assertTrue(self.is_in_view("#events li[data-key*=died]"))
            self.picture("crash")
            self.driver.refresh()
        self.driver.get(f"{a.url}#member=b")
        self.until_details("b", folded)
        self.assertRegex(self.text(STATE), "^dead for .*(crashed|went silent)")
        self.assertTrue(self.is_in_view(STATE))

    def test_200_services_are_folded(self) -> None:
        config = self.lab.folder / "services.toml"
        services = (f'[[services]]\nname = "s{number}"\nport = 80\n' for number in range(200))
        config.write_text("".join(services))
        a = self.agent("a", "--config", str(config), "--meta=role=web")
        a.swim("service", "maintenance", "s77", "on")
        self.driver.get(f"{a.url}#member=a")
        self.until_details("a", "1 maintenance, 199 passing")
        shown = "return [...document.querySelectorAll('#detail .title')].map((it) => it.innerText)"
        self.assertEqual(self.js(shown), ["s77", "s0", "s1", "s10", "s100"])
        for width, height in [(390, 844), (1400, 1000)]:
            self.emulate(width, height)
            self.picture(f"folded-{width}")
            for section in ["Metadata", "History"]:
                self.assertTrue(self.is_in_view(f"[data-key={section}] h3"), (section, width))
        for button, count in [("more", 105), ("more", 200), ("fewer", 5), ("more", 105)]:
            self.one(f"#detail [data-key={button}]").click()
            self.assertEqual(len(self.js(shown)), count)
        a.swim("meta", "set", "role=database")
        self.until_details("a", "database")
        self.assertEqual(len(self.js(shown)), 105, "an update does not fold them")

    def test_history_has_the_join(self) -> None:
        a, _ = self.cluster("a", "b")
        self.driver.get(f"{a.url}#member=b")
        self.until_details("b", "joined")
        self.assertEqual(self.text("#detail .history").count("joined"), 1)

    def test_agent_sees_itself(self) -> None:
        self.driver.get(f"{self.agent('a').url}#member=a")
        self.until_details("a", "now, it is this agent")
        self.assertNotIn("yet", self.text("#detail"))

    def test_only_a_click_outside_closes_the_details(self) -> None:
        self.driver.get(f"{self.agent('a').url}#member=a")
        self.until_details("a")
        dialog = self.one("#detail")
        target = "return document.elementFromPoint(1200, 990).id"
        self.assertEqual(self.js(target), "detail", "its lower part is empty")
        for start, end, stays in [(1200, 1200, True), (1200, 100, True), (100, 100, False)]:
            chain = ActionChains(self.driver)
            pointer = chain.w3c_actions.pointer_action
            pointer.move_to_location(start, 990).pointer_down()
            pointer.move_to_location(end, 990).pointer_up()
            chain.perform()
            self.assertEqual(dialog.is_displayed(), stays, (start, end))


class Texts(FakeAgentTest):
    def test_event_of_another_day_has_its_date(self) -> None:
        event = happened("joined", state="alive", reason="rumor", time="2020-03-04T12:00:00.000Z")
        self.fake([member(0)], more={"/v1/events": [event]})
        until("it is listed", lambda: self.text("#events time"))
        self.assertRegex(self.text("#events time"), r"^2020-03-0[45] \d\d:\d\d:00$")

    def test_joiners_stay_only_where_they_spell(self) -> None:
        whole = [
            "\u0646\u0631\u0645\u200c\u0627\u0641\u0632\u0627\u0631",
            "\u0915\u094d\u200d\u0937",
            "\U0001f469\U0001f3fd\u200d\U0001f4bb",
            "\U0001f3f3\ufe0f\u200d\U0001f308",
        ]
        escaped = {
            "web\u200c1": r"web\u{200c}1",
            "\u0646\u202e\u0631\u200f": "\u0646\\u{202e}\u0631\\u{200f}",
            "\u0646\u2067\u061c": "\u0646\\u{2067}\\u{61c}",
            "\u0646\u200c\u200c": "\u0646\u200c\\u{200c}",
        }
        names = [*whole, *escaped]
        self.fake([member(number + 1) | {"name": name} for number, name in enumerate(names)])
        until("all members are rows", lambda: len(self.rows()) == len(names))
        expected = {f"{name}:alive" for name in [*whole, *escaped.values()]}
        self.assertEqual(set(self.rows()), expected, json.dumps(self.rows()))


if __name__ == "__main__":
    unittest.main(verbosity=2)
