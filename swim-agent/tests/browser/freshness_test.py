"""Tests of the page in a real browser: visible data is current, or is marked as old."""

from __future__ import annotations

import contextlib
import http.server
import re
import signal
import threading
import time
import unittest

from support import Agent, PageTest, until

from lab import http_client

# The lines that the browser logs for requests without an answer.
NO_ANSWER = [r"net::ERR_", r"Failed to load resource"]
# Returns the banner after 6 s. The page's earlier timers run first, however busy the machine is.
BANNER_IN_6_S = """const done = arguments[0];
    setTimeout(() => done(document.querySelector('#banner').textContent), 6000)"""
# Sets the browser's clock forward, as a sleep does. Its monotonic clock stands still meanwhile.
SLEEP = "const [now, ms] = [Date.now, arguments[0]]; Date.now = () => now() + ms;"


class Proxy:
    """Passes requests on to an agent, but fails those whose paths match `failing`."""

    def __init__(self, agent: Agent) -> None:
        proxy = self
        self.failing = "^$"

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                status, kind, body = 502, "text/plain", "bad gateway"
                if not re.search(proxy.failing, self.path):
                    last_id = self.headers["last-event-id"]
                    headers = {"last-event-id": last_id} if last_id else {}
                    with contextlib.suppress(OSError):
                        answer = http_client.request(agent.http, self.path, headers=headers)
                        status, body = answer.status, answer.text
                        kind = answer.headers["content-type"]
                with contextlib.suppress(ConnectionError):
                    self.send_response(status)
                    self.send_header("content-type", kind)
                    self.end_headers()
                    self.wfile.write(body.encode())

            def log_message(self, *args: object) -> None:
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_address[1]}/"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def end(self) -> None:
        self.server.shutdown()
        self.server.server_close()


class Freshness(PageTest):
    def until_link(self, state: str) -> None:
        until(f"the page is {state}", lambda: self.link() == state)

    def old_panes(self) -> list[str]:
        return self.js("return [...document.querySelectorAll('.old')].map(({ id }) => id)")

    def time_of_data(self, banner: str) -> float:
        """Returns the time that a banner names, in seconds since 1970."""
        found = re.search(r"as of (\d{4}-\d\d-\d\d )?([\d:]{8})", banner)
        assert found, banner
        day = found[1] or time.strftime("%Y-%m-%d ")
        return time.mktime(time.strptime(day + found[2], "%Y-%m-%d %H:%M:%S"))

    def test_frozen_agent_is_marked_within_6_seconds(self) -> None:
        self.expected_lines = NO_ANSWER
        a, _ = self.cluster("a", "b")
        opened = time.time()
        self.open(a)
        self.until_headline("ok", "All 2 members alive")
        self.until_rows("a:alive", "b:alive")
        a.process.send(signal.SIGSTOP)
        frozen = time.time()
        banner = self.driver.execute_async_script(BANNER_IN_6_S)
        self.assertTrue(opened - 1 <= self.time_of_data(banner) <= frozen, banner)
        self.assertEqual(self.text("#headline-text"), "State of the cluster unknown")
        self.assertLessEqual({"members", "events", "facts", "plots"}, set(self.old_panes()))
        self.picture("frozen")
        a.process.send(signal.SIGCONT)
        until("the marks are gone", lambda: self.link() == "live" and not self.old_panes())

    def test_each_pane_is_marked_if_its_requests_fail(self) -> None:
        self.expected_lines = NO_ANSWER
        a = self.agent("a")
        a.swim("service", "add", "web", "--port=80")
        proxy = Proxy(a)
        self.agents.append(proxy)
        self.driver.get(f"{proxy.url}#member=a")
        for failing, panes in [
            ("^/v1/info", ["headline", "facts"]),
            ("^/v1/members$", ["members"]),
            ("^/v1/services", ["services"]),
            ("^/v1/events", ["events"]),
            ("^/v1/series", ["plots"]),
            ("^/v1/kv", ["detail-body"]),
            ("^/v1/(?!events)", ["headline", "facts", "members", "services", "plots", "detail-body"]),
        ]:
            self.until_details("a", "web")
            self.until_link("live")
            proxy.failing = failing
            until(f"only {panes} are marked", lambda: self.old_panes() == panes)
            self.assertEqual(self.link(), "outdated")
            self.assertIn("status 502", self.one("#detail .banner").text)
            proxy.failing = "^$"

    def test_mark_is_in_view_on_a_phone(self) -> None:
        self.expected_lines = NO_ANSWER
        self.emulate(390, 500)
        a, b = self.cluster("a", "b")
        b.swim("meta", "set", *(f"key-{number}=value" for number in range(20)))
        self.driver.get(f"{a.url}#member=b")
        self.until_details("b", "key-19")
        self.js("document.querySelector('#detail').scrollTop = 1e4")
        a.end()
        until("the details have the mark", lambda: self.is_in_view("#detail .banner"))
        self.assertIn("Outdated", self.text("#detail .banner"))
        self.close_details()
        self.js("scrollTo(0, 1e4)")
        self.assertFalse(self.is_in_view("#connection"))
        self.assertTrue(self.is_in_view("#banner"))

    def test_page_is_marked_at_once_after_a_sleep(self) -> None:
        a = self.agent("a")
        self.open(a)
        self.until_rows("a:alive")
        wake = """document.dispatchEvent(new Event('visibilitychange'));
            return document.querySelector('#banner').textContent"""
        self.assertIn(", 2 h ago.", self.js(SLEEP + wake, 7_200_000))
        self.until_link("live")

    def test_wrong_clock_of_the_browser_changes_no_time(self) -> None:
        self.expected_lines = NO_ANSWER
        a = self.agent("a")
        opened = time.time()
        self.open(a)
        self.js(SLEEP, -3 * 86_400_000 - 7_200_000)
        offset = """const done = arguments[0];
            import('./web/clock.js').then(({ agentTime }) => done(agentTime() - Date.now()))"""
        until("the page has noticed it", lambda: self.driver.execute_async_script(offset) > 0)
        a.process.send(signal.SIGSTOP)
        banner = self.driver.execute_async_script(BANNER_IN_6_S)
        # The agent's header has whole seconds, and has been on its way.
        self.assertTrue(opened - 3 <= self.time_of_data(banner) <= time.time(), banner)

    def test_more_than_six_windows_all_update(self) -> None:
        a = self.agent("a")
        first = self.driver.current_window_handle
        self.open(a)
        try:
            for _ in range(6):
                self.driver.switch_to.new_window("window")
                self.open(a)
            self.agent("b", "--join", a.bind)
            for window in self.driver.window_handles:
                self.driver.switch_to.window(window)
                self.assertFalse(self.js("return document.hidden"))
                self.until_rows("a:alive", "b:alive")
                until("it has the event", lambda: "b joined" in self.text("#events"))
        finally:
            for window in set(self.driver.window_handles) - {first}:
                self.driver.switch_to.window(window)
                self.driver.close()
            self.driver.switch_to.window(first)


class Tokens(PageTest):
    def setUp(self) -> None:
        super().setUp()
        self.expected_lines = [r"status of 401"]
        self.token = self.lab.secret_file("token", "first")
        self.a = self.agent("agent-a", f"--http-token-file={self.token}", "--meta=role=hidden-role")

    def test_replaced_token_removes_all_data(self) -> None:
        self.driver.get(f"{self.a.url}#member=agent-a")
        self.enter_token("first")
        self.until_details("agent-a", "hidden-role")
        self.until_rows("agent-a:alive")
        self.token.write_text("second")
        self.a.process.send(signal.SIGHUP)
        self.until_token_dialog("rejected this token")
        self.picture("replaced-token")
        for data in ["hidden-role", self.a.bind, "agent-a in"]:
            self.assertNotIn(data, self.driver.page_source)
        self.assertEqual((self.rows(), self.js("return sessionStorage.length")), ([], 0))
        self.enter_token("second")
        self.until_details("agent-a", "hidden-role")

    def test_token_with_any_characters_is_rejected(self) -> None:
        self.driver.get(self.a.url)
        for token in ["f\u0456rst", "\u201cfirst\u201d", "\U0001f511", "fi\x00rst"]:
            self.until_token_dialog()
            self.js("""document.querySelector('#token-error').textContent = '';
                document.querySelector('#token').value = arguments[0];
                document.querySelector('#token-form').requestSubmit()""", token)
            self.until_token_dialog("token")
        self.enter_token("first")
        self.until_rows("agent-a:alive")


if __name__ == "__main__":
    unittest.main(verbosity=2)
