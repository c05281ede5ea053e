"""Tests of the page in a real browser: services."""

from __future__ import annotations

import unittest
import urllib.request
from typing import Any

from page_test import INFO, member
from selenium.common.exceptions import WebDriverException
from support import FakeAgent, PageTest, until

from lab.waiting import LIMIT, seconds_until

# Returns a line for each service and each instance below an element.
LINES = """return [...document.querySelectorAll(`${arguments[0]} :is(.service h3, .instance)`)]
    .map((line) => line.innerText.replace(/\\s+/g, ' '))"""
# Returns the words of an element's text that lie on more than one line.
BROKEN_WORDS = """const text = document.querySelector(arguments[0]).firstChild;
    return [...text.data.matchAll(/\\S+/g)].filter(({ 0: word, index }) => {
        const range = new Range();
        range.setStart(text, index);
        range.setEnd(text, index + word.length);
        return range.getClientRects().length > 1;
    }).map(([word]) => word)"""


def instance(service: str, number: int, status: str = "passing") -> dict[str, Any]:
    return {
        "service": service,
        "id": service,
        "member": f"node-{number}",
        "address": "10.0.0.1:80",
        "tags": [f"t{number}"],
        "status": status,
    }


class ServiceTest(PageTest):
    def until_lines(self, *lines: str, below: str = "#services", limit: float = LIMIT) -> None:
        seconds_until(lambda: self.js(LINES, below) == list(lines), limit)
        self.assertEqual(self.js(LINES, below), list(lines))


class Services(ServiceTest):
    def test_services_show_their_failing_checks_as_text(self) -> None:
        a, b = self.cluster("a", "b")
        self.open(a)
        self.until_rows("a:alive", "b:alive")
        self.assertFalse(self.one("#services").is_displayed())
        a.swim("service", "add", "api", "--address=api.example")
        b.swim("service", "add", "web", "--port=80", "--id=<b>1", "--tag=<u>", "--check-ttl=1h")
        b.swim("service", "fail", "<b>1", "--output=<i>full</i>")
        api = ["api 1 of 1 healthy", "passing a api.example"]
        failing = "critical b <b>1 127.0.0.1:80 <u> ttl: <i>full</i>"
        self.until_lines("web down, 0 of 1 healthy", failing, *api)
        self.until_headline("failure", "1 service instance failing")
        self.assertIn("down: web", self.text("#headline-note"))
        event = "web (<b>1) on b is criticalttl: <i>full</i>"
        until("the change is an event", lambda: event in self.text("#events"))
        self.picture("services")
        self.one("#service-list a").click()
        self.until_details("b", "web (<b>1) on b is critical")
        self.close_details()
        b.swim("service", "pass", "<b>1")
        self.until_lines(*api, "web 1 of 1 healthy", "passing b <b>1 127.0.0.1:80 <u>")
        self.until_headline("ok", "All 2 members alive")
        b.swim("maintenance", "on")
        event = "web (<b>1) on b is in maintenance"
        until("the maintenance is an event", lambda: event in self.text("#events"))

    def test_deploys_show_their_versions_as_text(self) -> None:
        config = self.lab.folder / "deploy.toml"
        handler = 'filter = "query:deploy"\ncommand = "grep v"\ndrain = "web"\ndrain_wait = "0s"'
        config.write_text(f'[[services]]\nname = "web"\nport = 80\n[[event_handlers]]\n{handler}')
        a = self.agent("a", "--config", str(config))
        self.open(a)
        until("the host has a record", lambda: "version unknown" in self.text("#deploys"))
        good = ("deploy", "web", "<b>v1", "--watch=0s")
        until("a deploy works", lambda: a.run(*good).returncode == 0)
        a.run("deploy", "web", "2")
        until("the failure shows", lambda: "exit status: 1" in self.text("#deploy-list"))
        self.assertIn("before: <b>v1", self.text("#deploy-list"))
        problems = "1 service without a healthy instance, 1 service with a failed deploy"
        self.until_headline("warning", problems)
        self.picture("deploys")

    def test_service_of_a_dead_member_stays_a_problem(self) -> None:
        a, b, _ = self.cluster("a", "b", "c")
        b.swim("service", "add", "db", "--port=5432")
        b.swim("kv", "set", "colour", "blue")
        self.open(a)
        self.until_lines("db 1 of 1 healthy", "passing b 127.0.0.1:5432")
        self.one("#service-list a").click()
        self.until_details("b", "colour")
        b.end()
        self.until_lines("critical db 127.0.0.1:5432 its member is dead", below="#detail")
        self.assertNotIn("swim.service", self.text("#detail"))
        self.close_details()
        self.until_lines("db down, 0 of 1 healthy", "critical b 127.0.0.1:5432 its member is dead")
        self.until_headline("failure", "1 member dead, 1 service without a live member")
        a.swim("force-leave", "b")
        self.until_headline("ok", "All 2 members alive")
        until("the panel is hidden", lambda: not self.one("#services").is_displayed())

    def test_crashed_instance_is_counted(self) -> None:
        agents = self.cluster("a", "b", "c")
        for agent in agents[1:]:
            agent.swim("service", "add", "web", "--port=80")
        self.open(agents[0])
        passing = "passing b 127.0.0.1:80"
        self.until_lines("web 2 of 2 healthy", passing, "passing c 127.0.0.1:80")
        agents[2].end()
        dead = "critical c 127.0.0.1:80 its member is dead"
        self.until_lines("web 1 of 2 healthy", dead, passing)

    def test_service_without_healthy_instance_is_a_problem(self) -> None:
        a = self.agent("a")
        a.swim("service", "add", "web", "--port=80", "--check-ttl=1h")
        self.open(a)
        self.until_headline("warning", "1 service without a healthy instance")
        until("it is named", lambda: "down: web" in self.text("#headline-note"))
        a.swim("service", "pass", "web")
        self.until_headline("ok", "This agent is the only live member")
        a.swim("service", "maintenance", "web", "on")
        self.until_headline("warning", "1 service without a healthy instance")

    def test_warning_is_in_the_headline(self) -> None:
        a = self.agent("a")
        a.swim("service", "add", "web", "--port=80", "--check-ttl=1h")
        a.swim("service", "warn", "web", "--output=disk at 90 %")
        self.open(a)
        self.until_headline("warning", "1 service with a warning")
        until("it is named", lambda: self.text("#headline-note") == "1 alive; warning: web")
        self.picture("warning")
        a.swim("service", "pass", "web")
        self.until_headline("ok", "This agent is the only live member")

    def test_minority_names_one_cause(self) -> None:
        a, _, *majority = self.cluster("a", "b", "c", "d", "e")
        a.swim("service", "add", "web", "--port=80")
        self.open(a)
        self.until_headline("ok", "All 5 members alive")
        # To the two others, this is the same as a cut.
        for agent in majority:
            agent.end()
        cause = "because it has lost at least half of its members at once"
        for part in ["#service-count", "#headline-note"]:
            until(f"{part} has the cause", lambda: cause in self.text(part))
        self.assertIn(cause, a.swim("info"))
        self.assertNotIn("isolated", self.text("main"))
        self.picture("minority")
        self.emulate(390, 1400)
        self.picture("minority-phone")

    def test_backup_is_shown_when_it_gets_the_clients(self) -> None:
        a, b = self.cluster("a", "b")
        a.swim("service", "add", "db", "--port=1", "--priority=2")
        b.swim("service", "add", "db", "--port=2", "--check-ttl=1h")
        b.swim("service", "pass", "db")
        self.open(a)
        self.until_lines(
            "db 2 of 2 healthy, 1 gets clients",
            "passing b gets clients 127.0.0.1:2",
            "passing a idle backup 127.0.0.1:1 priority 2",
        )
        self.picture("primary")
        b.swim("service", "fail", "db", "--output=full")
        self.until_lines(
            "db 1 of 2 healthy, 1 gets clients",
            "passing a gets clients 127.0.0.1:1 priority 2",
            "critical b 127.0.0.1:2 ttl: full",
        )
        self.emulate(390, 900)
        self.picture("backup-phone")

    def test_failed_deploy_looks_like_a_problem(self) -> None:
        config = self.lab.folder / "deploy.toml"
        handler = ["filter = 'query:deploy'", "command = 'exit 1'", "drain = 'web'"]
        config.write_text("\n".join(["[[event_handlers]]", *handler, "drain_wait = '0s'"]))
        a = self.agent("a")
        b = self.agent("b", "--join", a.bind, "--config", str(config))
        for agent in [a, b]:
            agent.swim("service", "add", "web", "--port=80")
        self.open(a)
        until("b knows both", lambda: b.swim("services").count("passing") == 2)
        b.run("query", "deploy", "v2", "--member=b", "--timeout=1m")
        why = "deploy failed: command ended with exit status: 1"
        held = f"maintenance b 127.0.0.1:80 {why}"
        title = "web 1 of 2 healthy, failed deploy"
        self.until_lines(title, held, "passing a 127.0.0.1:80")
        states = "return [...document.querySelectorAll('.service, .instance')].map((it) => it.dataset.state)"
        self.assertEqual(self.js(states), ["suspect", "dead", "alive"])
        until("it is named", lambda: self.text("#headline-note") == "2 alive; failed deploy: web")
        self.picture("deploy")
        for word in ["failing", "deploy"]:
            self.one("#service-filter").clear()
            self.one("#service-filter").send_keys(word)
            self.until_lines(title, held)
        self.one("#service-list a").click()
        self.until_lines(f"maintenance web 127.0.0.1:80 {why}", below="#detail")
        self.close_details()
        b.swim("service", "maintenance", "web", "off")
        self.one("#to-services").click()
        self.until_lines("web 2 of 2 healthy", "passing a 127.0.0.1:80", "passing b 127.0.0.1:80")

    def test_words_of_a_reason_stay_whole(self) -> None:
        a = self.agent("a")
        a.swim("service", "add", "web", "--port=80", "--check-ttl=1h")
        reason = "the checkout cannot reach its payment provider, whose certificate has expired"
        a.swim("service", "fail", "web", f"--output={reason} {reason} {reason}")
        self.emulate(390, 900)
        self.open(a)
        until("the reason is shown", lambda: reason in self.text("#service-list"))
        self.assertTrue(self.text("#service-list .reason").endswith("has expired\u2026"))
        self.assertEqual(self.js(BROKEN_WORDS, "#service-list .reason bdi"), [])
        self.picture("reason-phone")
        self.one("#service-list a").click()
        self.until_details("a", reason)
        self.assertEqual(self.js(BROKEN_WORDS, "#detail .instance .reason bdi"), [])

    def test_link_of_the_headline_ends_the_filter(self) -> None:
        a = self.agent("a")
        a.swim("service", "add", "db", "--port=1")
        a.swim("service", "add", "web", "--port=80", "--check-ttl=1h")
        a.swim("service", "fail", "web", "--output=full")
        self.emulate(390, 600)
        self.open(a)
        self.until_headline("failure", "1 service instance failing")
        db = ["db 1 of 1 healthy", "passing a 127.0.0.1:1"]
        web = ["web down, 0 of 1 healthy", "critical a 127.0.0.1:80 ttl: full"]
        self.until_lines(*web, *db)

        def click_link() -> bool:
            self.one("#headline a").click()
            return True

        # The second click does not change the URL.
        for _ in range(2):
            self.one("#service-filter").send_keys("db")
            self.until_lines(*db)
            self.js("scrollTo(0, 0)")
            # On a busy machine, the headline lacks its links while its data is old.
            until("the link is clicked", click_link, ignore=(WebDriverException,))
            self.until_lines(*web, *db)
            until("the failure is in view", lambda: self.is_in_view(".instance"))

    def test_filter_finds_no_hidden_role(self) -> None:
        a = self.agent("a")
        a.swim("service", "add", "db", "--port=1")
        a.swim("service", "add", "web-client", "--port=2")
        self.open(a)
        self.one("#service-filter").send_keys("client")
        self.until_lines("web-client 1 of 1 healthy", "passing a 127.0.0.1:2")

    def test_url_of_the_services_says_that_there_are_none(self) -> None:
        self.driver.get(f"{self.agent('a').url}#services")
        until("it says so", lambda: self.one("#no-services").text == "No services yet.")

    def test_metadata_of_an_instance_is_shown(self) -> None:
        a = self.agent("a")
        a.swim("service", "add", "web", "--port=80", "--meta=version=<b>2")
        a.swim("service", "add", "db", "--port=81")
        self.open(a)
        until("the services are shown", self.one("#services").is_displayed)
        self.one("#service-filter").send_keys("version=")
        self.until_lines("web 1 of 1 healthy", "passing a 127.0.0.1:80 version=<b>2")
        self.one("#service-list a").click()
        self.until_details("a", "version=<b>2")

    def test_ten_thousand_instances_stay_usable(self) -> None:
        instances = [instance("big", number) for number in range(5_000)]
        instances += [instance(f"s{number}", number) for number in range(5_000)]
        instances[4_000]["status"] = instances[9_000]["status"] = "critical"
        with urllib.request.urlopen(self.agent("a").url) as answer:
            policy = answer.headers["content-security-policy"]
        answers = {
            "/v1/info": {**INFO, "services": {"services": 5_001, "instances": 10_000}},
            "/v1/members": {"members": [member(1)]},
            "/v1/series": {"interval_ms": 5000, "samples": []},
            "/v1/services": {"instances": instances},
        }
        self.agents.append(FakeAgent(policy, answers))
        self.open(self.agents[-1])
        count = "5,001 services, 10,000 instances"
        until("all are known", lambda: self.text("#service-count") == count)
        first = [
            "s4000 down, 0 of 1 healthy",
            "critical node-4000 10.0.0.1:80 t4000",
            "big 4,999 of 5,000 healthy",
            "critical node-4000 10.0.0.1:80 t4000",
        ]
        lines = self.js(LINES, "#services")
        self.assertEqual((lines[:4], len(lines)), (first, 44))
        self.one("#service-list button").click()
        self.assertEqual(len(self.js(LINES, "#services")), 144)
        self.one("#service-next").click()
        self.assertEqual(self.text("#service-range"), "21 to 40 of 5,001")
        self.one("#service-filter").send_keys("T4321 big")
        self.until_lines("big 4,999 of 5,000 healthy", "passing node-4321 10.0.0.1:80 t4321")
        self.one("#service-filter").send_keys("x")
        until("nothing matches", lambda: self.one("#no-services").is_displayed())


if __name__ == "__main__":
    unittest.main(verbosity=2)
