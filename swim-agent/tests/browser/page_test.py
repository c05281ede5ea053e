"""Tests of the page on the admin port in a real browser: contents and behaviour."""

import datetime
import threading
import unittest
import urllib.request

from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.common.exceptions import NoAlertPresentException

from support import FakeAgent, PageTest, until


class Members(PageTest):
    def test_members_and_states_update_automatically(self):
        a = self.agent("a")
        self.open(a)
        self.until_rows("a:alive")
        b = self.agent("b", "--join", a.bind)
        self.until_rows("a:alive", "b:alive")
        self.until_tagged("a")
        until("past events are over", lambda: self.one("#announce").get_attribute("aria-busy") == "false")
        b.end()
        self.until_rows("b:dead", "a:alive")
        until("a screen reader announces it", lambda: "b died" in self.text("#announce"))
        until("it is counted", lambda: "1 alive, 1 dead" in self.text("#headline"))
        self.assertEqual(self.text('#toggles [data-state="dead"] b'), "1")
        b.start(until="ready")
        self.until_rows("a:alive", "b:alive")

    def test_isolated_agent_is_shown(self):
        # A refused connection would show that the agent's own network works.
        a = self.agent("a", "--crash-evidence=false")
        b = self.agent("b", "--join", a.bind)
        self.open(a)
        self.until_rows("a:alive", "b:alive")
        self.until_headline("ok", "All 2 members alive")
        b.end()
        until("the agent is isolated", lambda: "nothing has arrived" in self.text("#headline"))
        self.assertRegex(self.text("#headline-text"), "^This agent has been isolated")
        row = "#rows tr:has(a[href='#member={}'])".format
        until("b is unreachable", lambda: "unreachable since" in self.text(row("b")))
        self.assertNotIn("unreachable", self.text(row("a")))

    def test_changed_row_keeps_its_element(self):
        a, b = self.cluster("a", "b")
        self.open(a)
        self.until_rows("a:alive", "b:alive")
        self.js("document.querySelector('#rows tr:nth-child(2)').mine = true")
        b.swim("meta", "set", "role=db")
        until("metadata changes", lambda: "role=db" in self.text("#rows tr:nth-child(2)"))
        self.assertTrue(self.js("return document.querySelector('#rows tr:nth-child(2)').mine"))

    def test_filter_and_toggles_select_members(self):
        a = self.agent("node-1", "--meta", "role=web")
        for number, role in [(2, "web"), (10, "db")]:
            self.agent(f"node-{number}", "--join", a.bind, "--meta", f"role={role}")
        self.open(a)
        self.until_rows("node-1:alive", "node-2:alive", "node-10:alive")
        field = self.one("#filter")
        field.send_keys("ROLE=web")
        self.until_rows("node-1:alive", "node-2:alive")
        self.assertEqual(self.text("#member-count"), "2 of 3 members")
        field.send_keys(" -2")
        self.until_rows("node-2:alive")
        field.clear()
        field.send_keys(self.agents[2].bind)
        self.until_rows("node-10:alive")
        field.send_keys("nothing")
        until("no member matches", lambda: self.one("#no-members").text == "No member matches.")
        field.send_keys(Keys.CONTROL, "a")
        field.send_keys(Keys.DELETE)
        self.agents[1].end()
        self.until_rows("node-2:dead", "node-1:alive", "node-10:alive")
        self.one('#toggles [data-state="alive"]').click()
        self.until_rows("node-2:dead")
        self.assertEqual(self.one('#toggles [data-state="alive"]').get_attribute("aria-pressed"), "false")

    def test_every_column_sorts_in_both_orders(self):
        agents = self.cluster("a", "b", "c")
        # Without any metadata, its column is hidden.
        agents[0].swim("meta", "set", "role=db")
        self.open(agents[0])
        self.until_rows("a:alive", "b:alive", "c:alive")
        agents[1].end()
        self.until_rows("b:dead", "a:alive", "c:alive")
        for head in self.driver.find_elements(By.CSS_SELECTOR, "#head th"):
            for order in ["ascending", "descending"]:
                if head.get_attribute("aria-sort") != order:
                    head.find_element(By.CSS_SELECTOR, "button").click()
                self.assertEqual(head.get_attribute("aria-sort"), order)
                self.assertEqual(len(self.rows()), 3)
                sorted_by = self.driver.find_elements(By.CSS_SELECTOR, "#head [aria-sort$=scending]")
                self.assertEqual(len(sorted_by), 1)
        self.one("#head .state button").click()
        self.until_rows("b:dead", "a:alive", "c:alive")
        self.one("#head .name button").click()
        self.one("#head .name button").click()
        self.until_rows("c:alive", "b:dead", "a:alive")

    def test_details_open_and_close_by_keyboard(self):
        a = self.agent("a")
        self.agent("b", "--join", a.bind, "--meta", "role=db")
        self.open(a)
        self.until_rows("a:alive", "b:alive")
        self.js("document.querySelector('#filter').focus()")
        focus = "return document.activeElement.textContent"
        for _ in range(20):
            self.keys(Keys.TAB)
            if self.js(focus) == "a":
                break
        self.keys(Keys.ARROW_DOWN)
        self.assertEqual(self.js(focus), "b")
        outline = self.js("return getComputedStyle(document.activeElement).outlineStyle")
        self.assertEqual(outline, "solid", "the focus is visible")
        self.keys(Keys.ENTER)
        until("the details are there", lambda: "Round trip" in self.one("#detail").text)
        shown = self.one("#detail").text
        for part in ["b", "alive", "role", "db", self.agents[1].bind, "History"]:
            self.assertIn(part, shown)
        self.assertTrue(self.js("return document.querySelector('#detail').contains(document.activeElement)"))
        self.keys(Keys.ESCAPE)
        self.until_details_are_closed()
        self.assertEqual(self.js(focus), "b", "the focus is where it was")
        self.one("#rows tr:nth-child(2) td.address").click()
        until("a click opens them too", lambda: self.one("#detail").is_displayed())
        self.close_details()

    def test_open_details_show_new_incidents(self):
        a, b = self.cluster("a", "b")
        self.open(a)
        self.until_rows("a:alive", "b:alive")
        self.one("#rows tr:nth-child(2) a").click()
        until("the details are there", lambda: "History" in self.one("#detail").text)
        b.end()
        until("it has died", lambda: "died" in (self.text("#detail .history") or "") and "dead" in self.text("#detail dl"))
        self.assertIn("suspected", self.text("#detail .history"))

    def test_dead_member_is_first_and_in_the_headline(self) -> None:
        a, b, _, d = self.cluster("a", "b", "c", "d")
        self.open(a)
        self.until_headline("ok", "All 4 members alive")
        b.swim("leave")
        self.until_rows("a:alive", "c:alive", "d:alive", "b:left")
        self.until_headline("ok", "All 3 members alive")
        d.end()
        self.until_rows("d:dead", "a:alive", "c:alive", "b:left")
        self.until_headline("failure", "1 member dead")
        a.swim("force-leave", "d")
        self.until_headline("ok", "All 2 members alive")


class MemberUrls(PageTest):
    def test_details_survive_reload_back_and_forward(self) -> None:
        a, _ = self.cluster("a", "b")
        self.open(a)
        self.until_rows("a:alive", "b:alive")
        self.one("#rows tr:nth-child(2) a").click()
        self.until_details("b")
        self.assertEqual(self.driver.current_url, f"{a.url}#member=b")
        self.assertRegex(self.driver.title, "^b · ")
        self.driver.refresh()
        self.until_details("b")
        self.driver.back()
        self.until_details_are_closed()
        self.assertEqual(self.driver.current_url, a.url)
        self.driver.forward()
        self.until_details("b")
        self.close_details()
        self.driver.back()
        self.assertEqual(self.driver.current_url, "about:blank", "closing adds no history entry")

    def test_closing_linked_details_stays_on_the_page(self) -> None:
        a = self.agent("a")
        self.driver.get(f"{a.url}#member=a")
        self.until_details("a")
        self.keys(Keys.ESCAPE)
        self.until_details_are_closed()
        self.assertEqual(self.driver.current_url, a.url)
        self.until_rows("a:alive")

    def test_odd_names_have_working_links(self) -> None:
        names = ["..", "a/b ?#%2F+&=\u00e9", "members"]
        agents = self.cluster(*names)
        self.open(agents[0])
        until("all members are rows", lambda: len(self.rows()) == len(names))
        links = dict(self.js("""return [...document.querySelectorAll('#rows a')]
            .map((link) => [link.text, link.href])"""))
        for agent in agents:
            self.driver.get("about:blank")
            self.driver.get(links[agent.name])
            self.until_details(agent.name, agent.bind)

    def test_unknown_member_is_reported_until_it_joins(self) -> None:
        self.expected_lines = [r"status of 404"]
        a = self.agent("a")
        for name in ["100%", "b"]:
            self.driver.get(f"{a.url}#member={name}")
            self.until_details(name, "knows no member with this name")
        b = self.agent("b", "--join", a.bind)
        self.until_details("b", b.bind)


class HostileNames(PageTest):
    def test_names_and_metadata_are_shown_as_text(self):
        script = "<img src=x onerror=window.pwned=1>"
        a = self.agent("a")
        evil = self.agent(f"{script}\u202etxt\n", "--join", a.bind, "--meta", f"<b>k</b>={script}<script>pwned=1</script>")
        self.open(a)
        shown = f"{script}\\u{{202e}}txt\\u{{a}}"
        until("it is a row", lambda: any("onerror" in row for row in self.rows()))
        evil.swim("event", script, f"{script}javascript:pwned=1")
        until("it is an event", lambda: "javascript:" in self.text("#events"))
        row = self.one("#rows tr:first-child a")
        self.assertEqual(row.get_attribute("title") or row.text, shown)
        row.click()
        until("it is in the details", lambda: "Metadata" in self.one("#detail").text)
        self.assertEqual(self.text("#detail-name"), shown)
        self.assertIn(f"{script}<script>pwned=1</script>", self.text("#detail-body"))
        until("the page is loaded", lambda: self.js("return document.readyState") == "complete")
        self.assertIsNone(self.js("return window.pwned ?? null"))
        self.assertEqual(self.js("return document.querySelectorAll('main img, main b b, #detail img, #detail script').length"), 0)
        with self.assertRaises(NoAlertPresentException):
            self.driver.switch_to.alert.text

    def test_security_policy_blocks_injected_scripts(self):
        self.expected_lines = [r"Content Security Policy", r"Trusted(HTML|Script)"]
        a = self.agent("a")
        self.open(a)
        self.assertFalse(self.js("""try { document.body.innerHTML = '<b>x</b>'; return true } catch { return false }"""))
        self.js("""const script = document.createElement('script'); script.append('window.pwned = 1');
            try { document.head.append(script) } catch {}""")
        self.assertIsNone(self.js("return window.pwned ?? null"))


class Events(PageTest):
    def test_sent_event_appears_once(self):
        a, b = self.cluster("a", "b")
        a.swim("event", "before", "the page")
        self.open(a)
        until("the earlier event is there", lambda: "before" in self.text("#events"))
        b.swim("event", "deploy", "v42")
        until("the event is there", lambda: "deploy" in self.text("#events"))
        first = self.text("#events li:first-child")
        for part in ["event", "deploy", "from b", "v42"]:
            self.assertIn(part, first)
        shown_events = "return [...document.querySelectorAll('#events .event-name')].map((who) => who.textContent)"
        self.assertEqual(self.js(shown_events).count("deploy"), 1)

    def test_lost_agent_is_reported_and_reconnected(self):
        self.expected_lines = [r"net::ERR_", r"Failed to load resource"]
        a, b = self.cluster("a", "b")
        self.open(a)
        self.until_rows("a:alive", "b:alive")
        a.swim("event", "first")
        until("the event is there", lambda: "first" in self.text("#events"))
        a.end()
        until("the page says so", lambda: self.link() == "outdated")
        self.assertIn("does not answer", self.one("#banner").text)
        self.until_headline("unknown", "State of the cluster unknown")
        self.picture("lost")
        a.start(until="ready")
        until("it is live again", lambda: self.link() == "live")
        until("the page reports the restart", lambda: "has restarted" in self.one("#restarted").text)
        b.swim("join", a.bind)
        a.swim("event", "second")
        until("events go on", lambda: "second" in self.text("#events"))
        self.assertIn("first", self.text("#events"), "earlier events are still there")
        self.until_rows("a:alive", "b:alive")
        self.until_headline("ok", "All 2 members alive")


    def test_hidden_page_pauses_and_misses_no_event(self):
        a = self.agent("a")
        self.open(a)
        a.swim("event", "seen")
        until("the event is there", lambda: "seen" in self.text("#events"))
        look = """Object.defineProperty(document, 'hidden', { configurable: true, get: () => arguments[0] });
            document.dispatchEvent(new Event('visibilitychange'))"""
        self.js(look.replace("arguments[0]", "true"))
        until("the data is marked", lambda: self.link() == "paused")
        self.assertIn("This page was paused", self.one("#banner").text)
        a.swim("event", "unseen")
        self.js(look.replace("arguments[0]", "false"))
        until("the event is there", lambda: "unseen" in self.text("#events"))
        until("it is live again", lambda: self.link() == "live")
        shown_events = self.js("return [...document.querySelectorAll('#events .event-name:first-of-type')].map((who) => who.textContent)")
        self.assertEqual([shown_events.count("seen"), shown_events.count("unseen")], [1, 1])


class Token(PageTest):
    def test_token_is_requested_once_per_tab(self):
        self.expected_lines = [r"status of 401"]
        token = self.lab.secret_file("token", "s3cret\n")
        a = self.agent("a", f"--http-token-file={token}")
        self.driver.get(a.url)
        until("the token is asked for", lambda: self.one("#token-dialog").is_displayed())
        self.picture("token")
        self.assertEqual(self.rows(), [])
        self.one("#token").send_keys("wrong", Keys.ENTER)
        until("a wrong one is refused", lambda: "rejected this token" in self.text("#token-error"))
        self.one("#token").send_keys("s3cret", Keys.ENTER)
        until("the right one opens", lambda: self.link() == "live")
        self.until_rows("a:alive")
        self.driver.refresh()
        until("the token is kept", lambda: self.link() == "live")
        self.assertFalse(self.one("#token-dialog").is_displayed())
        self.assertEqual(self.js("return Object.entries(sessionStorage)"), [["swim-token /", "s3cret"]])
        self.assertEqual(self.js("return [Object.values(localStorage).length, document.cookie]"), [0, ""])
        self.js("sessionStorage.clear()")
        # A link to a member opens its details once the token is known.
        self.driver.get("about:blank")
        self.driver.get(f"{a.url}#member=a")
        until("the token is asked for", lambda: self.one("#token-dialog").is_displayed())
        self.one("#token").send_keys("s3cret", Keys.ENTER)
        self.until_details("a")
        self.js("sessionStorage.clear()")


def member(number):
    """Returns a member as an agent of a large cluster describes it."""
    return {
        "name": f"node-{number}", "address": f"10.0.{number // 250}.{number % 250}:7946",
        "state": "dead" if number % 1000 == 0 else "alive", "incarnation": "7", "metadata": {"zone": f"z{number % 7}"},
        "last_update": "2026-01-01T00:00:00.000Z", "age_ms": 5000, "last_seen": None,
        "last_seen_ms": None if number % 2 else number * 10, "round_trip_ms": number / 100,
        "paths": {"datagram": None, "stream": {"state": "failing", "age_ms": 5, "why": "refused"}},
    }


def happened(kind, **more):
    """Returns an incident from the history of a member."""
    nothing = dict.fromkeys(["by", "reason", "state", "incarnation", "address", "old_address", "probe"])
    return {"time": "2026-01-01T00:00:00.000Z", "age_ms": 5, "type": kind, "name": "node-0", **nothing, **more}


def sample(time):
    """Returns a sample of `/v1/series`."""
    counts = dict.fromkeys(["suspect", "dead", "left"], 0)
    rates = dict.fromkeys([f"{what}_{way}" for what in ["messages", "datagrams", "bytes"] for way in ["sent", "received"]], 7)
    return {"time": time.isoformat(), "alive": 1, **counts, **rates}


INFO = {
    "name": "node-1", "cluster": "large", "address": "10.0.0.1:7946", "version": "0", "uptime_ms": 7_200_000,
    "started": "2026-01-01T00:00:00.000Z", "members": {"alive": 2, "suspect": 0, "dead": 0, "left": 0},
    "local_health": 0, "ready": True, "unready": None, "updates_waiting": 0, "problems": [],
}


class FakeAgentTest(PageTest):
    """Test with a fake agent, for answers that a real one would not give within a test."""

    def fake(self, members, info=None, series=None, prefix="", more=None, **answers):
        with urllib.request.urlopen(self.agent("a").url) as answer:
            policy = answer.headers["content-security-policy"]
        answers = {f"/v1/members/{name}": answer for name, answer in answers.items()}
        fake = FakeAgent(policy, {"/v1/info": info or INFO, "/v1/members": {"members": members},
                                  "/v1/kv": {"entries": [], "total": 0},
                                  "/v1/series": series or {"interval_ms": 5000, "samples": []},
                                  **answers, **(more or {})}, prefix)
        self.agents.append(fake)
        self.driver.get(fake.url)
        return fake

    def asked_again(self, fake, path):
        """Waits until the page has shown an answer that was given after this call."""
        before = fake.asked[path]
        until("the page has sent two more requests", lambda: fake.asked[path] >= before + 2)


class FakeAgentAnswers(FakeAgentTest):
    def test_local_health_is_not_the_headline(self) -> None:
        self.fake([member(1), member(2)], info={**INFO, "local_health": 3})
        self.until_headline("ok", "All 2 members alive")
        self.assertIn("Local healthdegraded, 3 of 8", self.text("#facts"))

    def test_headline_has_the_problems_of_the_agent(self) -> None:
        suspect = {"severity": "warning", "text": "1 member suspect", "note": "x, y"}
        info = {**INFO, "problems": [suspect]}
        members = [member(1), {**member(2), "state": "suspect"}]
        self.fake(members, info=info)
        self.until_headline("warning", "1 member suspect")
        members.append({**member(3), "state": "dead"})
        info["problems"] = [{"severity": "failure", "text": "1 member dead", "note": "z"}, suspect]
        self.until_headline("failure", "1 member dead, 1 member suspect")
        self.until_rows("node-3:dead", "node-2:suspect", "node-1:alive")
        self.assertIn("; z; x, y", self.text("#headline-note"))

    def test_member_url_keeps_the_prefix(self) -> None:
        answer = {"agent": "node-1", "member": member(1), "history": []}
        fake = self.fake([member(1)], prefix="/ops/swim", **{"node-1": answer})
        self.until_rows("node-1:alive")
        self.one("#rows a").click()
        self.assertEqual(self.driver.current_url, f"{fake.url}#member=node-1")
        self.driver.refresh()
        self.until_details("node-1", member(1)["address"])
        self.close_details()
        self.assertEqual(self.driver.current_url, fake.url)

    def test_missing_member_shows_its_last_address(self) -> None:
        answer = {"agent": "node-1", "member": None, "missing": "10.0.0.9:7946", "history": []}
        fake = self.fake([member(1)], **{"node-9": answer})
        self.driver.get(f"{fake.url}#member=node-9")
        self.until_details("node-9", "last known address is 10.0.0.9:7946")

    def test_standby_is_shown_beside_the_state(self) -> None:
        self.fake([member(1), member(2) | {"standby": True}])
        states = "return [...document.querySelectorAll('td.state')].map((it) => it.textContent)"
        until("the standby is shown", lambda: self.js(states) == ["alive", "alive standby"])

    def test_own_row_is_tagged_after_late_info(self):
        rows_are_there = threading.Event()

        def late():
            rows_are_there.wait(60)
            return INFO

        self.fake([member(0), member(1)], info=late)
        until("all members are rows", lambda: len(self.rows()) == 2)
        rows_are_there.set()
        self.until_tagged("node-1")

    def test_shortened_name_is_complete_for_assistive_tools(self):
        whole = f"{'x' * 100}-node-0"
        long = {**member(2), "name": whole}
        self.fake([long, member(1)], **{whole: {"agent": "node-1", "member": long, "history": []}})
        until("all members are rows", lambda: len(self.rows()) == 2)
        button = self.one("#rows tr:nth-child(2) a")
        self.assertEqual(button.accessible_name, whole)
        seen = "return [...arguments[0].children].filter((text) => text.offsetWidth > 1).map((text) => text.textContent)"
        short = [f"{'x' * 20}…{'x' * 12}-node-0"]
        self.assertEqual(self.js(seen, button), short)
        self.one("#rows tr:first-child a").send_keys(Keys.ARROW_DOWN)
        self.assertEqual(self.js(seen, button), [whole])
        self.keys(Keys.ARROW_UP)
        self.assertEqual(self.js(seen, button), short)
        button.click()
        self.assertEqual(self.one("#detail-name").text, whole, "the details show the whole name")

    def test_refreshed_details_change_only_differences(self):
        answer = {"agent": "node-1", "member": member(0), "state_age_ms": 5000, "history": [happened("joined", state="alive")]}
        path = "/v1/members/node-0"
        fake = self.fake([member(0)], **{"node-0": answer})
        until("it is a row", lambda: len(self.rows()) == 1)
        self.one("#rows a").click()
        until("the details are there", lambda: "joined" in self.one("#detail").text)
        self.js("""window.changes = 0;
            const count = (records) => { window.changes += records.length };
            new MutationObserver(count).observe(document.querySelector('#detail'),
                { subtree: true, childList: true, characterData: true, attributes: true });
            for (const element of document.querySelectorAll('#detail *')) element.mine = true""")
        self.asked_again(fake, path)
        self.assertEqual(self.js("return window.changes"), 0)
        history = [happened("suspected", state="suspect", by="node-9", reason="rumor"), *answer["history"]]
        answer.update(member={**member(0), "state": "suspect"}, state_age_ms=65_000, history=history)
        until("it is suspected", lambda: "suspected" in self.text("#detail .history"))
        self.assertIn("suspect for 1 min", self.text("#detail dl"))
        fresh = self.js("""return [...document.querySelectorAll('#detail *')].filter((element) => !element.mine)
            .map((element) => element.closest('li')?.textContent ?? element.outerHTML)""")
        self.assertEqual({"suspected" in text or "node-9" in text for text in fresh}, {True}, fresh)
        answer["member"] = None
        until("the member was reaped", lambda: "no longer in the member list" in self.text("#detail-body"))
        self.assertIn("suspected", self.text("#detail .history"))

    def test_plots_survive_steps_of_the_agents_clock(self):
        noon = datetime.datetime(2026, 1, 1, 12, tzinfo=datetime.UTC)
        samples = [sample(noon + datetime.timedelta(seconds=5 * number)) for number in range(12)]
        series = {"interval_ms": 5000, "samples": samples}
        fake = self.fake([member(0)], series=series)
        places = """return document.querySelector('.plot:nth-child(2) polyline')?.getAttribute('points')
            .split(' ').map((point) => Number(point.split(',')[0])) ?? []"""
        until("they are drawn", lambda: len(self.js(places)) == 12)
        for hours, count in [(-1, 13), (9, 14)]:
            last = datetime.datetime.fromisoformat(samples[-1]["time"])
            samples.append(sample(last + datetime.timedelta(hours=hours, seconds=5)))
            until("one more is drawn", lambda: len(self.js(places)) == count)
            drawn = self.js(places)
            steps = [right - left for left, right in zip(drawn, drawn[1:])]
            self.assertLess(max(steps) - min(steps), 1, drawn)
            self.assertTrue(0 <= drawn[0] and drawn[-1] == 320, drawn)
            self.assertIn("over the last 1 min", self.text(".plot:nth-child(2) desc"))

    def test_details_show_how_a_member_was_probed(self):
        probe = {
            "pings_ms": [178, 150], "asked_ms": 127, "silence": True,
            "relays": [{"name": "node-7\u202e", "said": "nack"}, {"name": "node-8", "said": "nothing"}],
            "stream": {"state": "failing", "age_ms": 127, "why": "Connection refused"},
        }
        history = [
            happened("died", state="dead", by="node-9", reason="suspicion_expired"),
            happened("probe_failed", probe=probe),
            happened("updated", state="alive", reason="rumor", address="10.0.0.2:1", old_address="10.0.0.1:1"),
        ]
        self.fake([member(0), member(1)], **{
            "node-0": {"agent": "node-1", "member": member(0), "history": history},
            "node-1": {"agent": "node-1", "member": None, "history": history}})
        until("all members are rows", lambda: len(self.rows()) == 2)
        self.one("#rows tr:first-child a").click()
        until("the details are there", lambda: "History" in self.one("#detail").text)
        for part in ["went silent, suspected by node-9", "2 pings", "178 ms", "node-7\\u{202e} got no answer either",
                     "node-8 sent nothing", "Connection refused", "nothing was received meanwhile",
                     "from 10.0.0.1:1 to 10.0.0.2:1"]:
            self.assertIn(part, self.one("#detail").text)
        self.close_details()
        self.one("#rows tr:nth-child(2) a").click()
        until("the member was reaped", lambda: "no longer in the member list" in self.one("#detail").text)
        self.assertIn("suspected by node-9", self.one("#detail").text, "the history is still shown")

    def test_ten_thousand_members_stay_usable(self):
        self.fake([member(number) for number in range(10_000)])
        until("all are known", lambda: self.text("#member-count") == "10,000 members")
        dead = [f"node-{number}:dead" for number in range(0, 10_000, 1000)]
        self.assertEqual(self.rows()[:12], [*dead, "node-1:alive", "node-2:alive"],
                         "numbers are sorted by value")
        self.assertEqual(len(self.rows()), 50)
        self.assertEqual(self.text("#page-range"), "1 to 50 of 10,000")
        self.one("#next").click()
        self.assertEqual(self.rows()[0], "node-41:alive")
        took = self.js("""const start = performance.now();
            for (const head of document.querySelectorAll('#head button')) head.click();
            const field = document.querySelector('#filter');
            for (const text of ['z3', 'z3 99', '']) {
                field.value = text;
                field.dispatchEvent(new Event('input'));
            }
            document.body.getBoundingClientRect();
            return performance.now() - start""")
        print(f"10,000 members: sorted by 7 columns and filtered 3 times in {took:.0f} ms")
        self.assertLess(took, 20_000)
        self.one("#filter").send_keys("node-999")
        until("one is found", lambda: self.text("#member-count") == "11 of 10,000 members")
        self.one('#toggles [data-state="alive"]').click()
        until("states are chosen", lambda: self.text("#member-count") == "0 of 10,000 members")


if __name__ == "__main__":
    unittest.main(verbosity=2)
