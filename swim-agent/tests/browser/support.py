"""Agents, a browser, and functions that wait for them."""

import collections
import http.server
import json
import os
import re
import threading
import unittest
from pathlib import Path

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

import lab
from lab import wait as until
from lab.ports import free_port

SWIM = os.environ["SWIM"]
WEB = Path(__file__).resolve().parents[3] / "parts/swim-admin/web"


class Agent(lab.Agent):
    """Agent whose name need not be a valid file name."""

    @property
    def log(self):
        return self.folder / f"{id(self)}.log"

    @property
    def url(self):
        return f"http://{self.http}/"


class FakeAgent:
    """Server of the page's files that gives fixed answers and counts requests.

    An answer is a value or a function that returns one. All paths are below `prefix`.
    """

    def __init__(self, policy, answers, prefix=""):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                path = self.path.partition("?")[0]
                if not path.startswith(f"{prefix}/"):
                    return self.answer(404, "application/json", b'{"error":"outside the prefix"}')
                path = path.removeprefix(prefix)
                if path == "/v1/events":
                    events = answers.get(path, []) if "last-event-id" not in self.headers else []
                    frames = "".join(f"data: {json.dumps(event)}\n\n" for event in events)
                    return self.answer(200, "text/event-stream", f"{frames}id: 1-0-0\n\n".encode())
                if path in answers:
                    asked[path] += 1
                    answer = answers[path]
                    body = answer() if callable(answer) else answer
                    return self.answer(200, "application/json", json.dumps(body).encode())
                file = WEB / ("index.html" if path == "/" else Path(path).name)
                if not file.is_file():
                    return self.answer(404, "application/json", b'{"error":"nothing is there"}')
                kinds = {".html": "text/html", ".css": "text/css", ".js": "text/javascript"}
                self.answer(200, kinds.get(file.suffix, "image/svg+xml"), file.read_bytes())

            def answer(self, status, kind, body):
                self.send_response(status)
                self.send_header("content-type", kind)
                self.send_header("content-length", str(len(body)))
                self.send_header("content-security-policy", policy)
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *args):
                pass

        asked = self.asked = collections.Counter()
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.url = "http://127.0.0.1:%d%s/" % (self.server.server_address[1], prefix)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def end(self):
        self.server.shutdown()
        self.server.server_close()


def browser():
    """Starts a headless Chromium."""
    options = webdriver.ChromeOptions()
    options.binary_location = os.environ.get("CHROMIUM", "/usr/bin/chromium")
    for flag in ["headless=new", "disable-gpu", "disable-dev-shm-usage", "hide-scrollbars", "no-first-run",
                 "disable-background-networking", "no-proxy-server"]:
        options.add_argument(f"--{flag}")
    if os.geteuid() == 0:
        options.add_argument("--no-sandbox")
    # The proxy of a test has a self-signed certificate.
    options.accept_insecure_certs = True
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    return webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)


class PageTest(unittest.TestCase):
    """Test with a browser. It stops its agents and fails on unexpected lines in the console."""

    @classmethod
    def setUpClass(cls):
        cls.driver = browser()

    @classmethod
    def tearDownClass(cls):
        cls.driver.quit()

    def setUp(self):
        self.lab = self.enterContext(lab.Lab(SWIM))
        self.agents = []
        # Patterns of expected lines, such as those that the browser logs for failed requests.
        self.expected_lines = []
        self.emulate(1400, 1000)
        self.prefer(scheme="light")

    def tearDown(self):
        lines = [entry["message"] for entry in self.driver.get_log("browser")]
        self.driver.get("about:blank")
        # The page has polled until now. Its last lines would count for the next test.
        self.driver.get_log("browser")
        for agent in self.agents:
            agent.end()
        for line in lines:
            if not any(re.search(pattern, line) for pattern in self.expected_lines):
                self.fail(f"in the console: {line}")

    def agent(self, name, *args):
        flags, free = ["--profile", "local", *args], [f"127.0.0.1:{free_port()}" for _ in range(2)]
        self.agents.append(Agent(self.lab.program, name, self.lab.folder, lab.LOOPBACK, flags, *free))
        return self.agents[-1].start(until="ready")

    def cluster(self, *names):
        """Starts agents. The first one is the seed of the others."""
        first = self.agent(names[0])
        return [first, *(self.agent(name, "--join", first.bind) for name in names[1:])]

    def open(self, agent):
        self.driver.get(agent.url)
        until("the page is live", lambda: self.link() == "live")

    def enter_token(self, token: str) -> None:
        self.until_token_dialog()
        self.one("#token").send_keys(token, Keys.ENTER)

    def until_token_dialog(self, error: str = "") -> None:
        # One script reads both, because the page may reload meanwhile.
        shown = """return document.querySelector('#token-dialog')?.open
            && document.querySelector('#token-error').textContent.includes(arguments[0])"""
        until(f"the token is asked for, with {error!r}", lambda: self.js(shown, error))

    def is_in_view(self, selector: str) -> bool:
        """Returns whether an element is on the screen, with nothing above its centre."""
        return bool(self.js("""const element = document.querySelector(arguments[0]);
            const { x, y, width, height } = element.getBoundingClientRect();
            return element.contains(document.elementFromPoint(x + width / 2, y + height / 2))""", selector))

    def link(self):
        return self.text("#connection-text")

    def emulate(self, width, height):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600})

    def prefer(self, scheme="light", motion="no-preference"):
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [
            {"name": "prefers-color-scheme", "value": scheme},
            {"name": "prefers-reduced-motion", "value": motion}]})

    def js(self, script, *args):
        return self.driver.execute_script(script, *args)

    def text(self, selector):
        return self.js("return document.querySelector(arguments[0])?.textContent", selector)

    def one(self, selector):
        return self.driver.find_element(By.CSS_SELECTOR, selector)

    def keys(self, *keys):
        chain = ActionChains(self.driver)
        for key in keys:
            chain.send_keys(key)
        chain.perform()

    def rows(self):
        """Returns the names and states of the rows on the screen, in their order."""
        return self.js("""return [...document.querySelectorAll('#rows tr')].map((row) =>
            `${row.querySelector('bdi').textContent}:${row.querySelector('.state').textContent}`)""")

    def until_rows(self, *rows):
        until(f"the rows are {rows}", lambda: self.rows() == list(rows))

    def until_headline(self, severity: str, text: str) -> None:
        shown = """return [document.querySelector('#headline').dataset.severity,
            document.querySelector('#headline-text').textContent]"""
        until(f"the headline is {text!r}", lambda: self.js(shown) == [severity, text])

    def until_details(self, name: str, part: str = "History") -> None:
        until(f"the details of {name} show {part!r}",
              lambda: self.text("#detail-name") == name and part in self.one("#detail").text)

    def until_details_are_closed(self) -> None:
        until("the details are closed", lambda: not self.one("#detail").is_displayed())
        until("the URL names no member", lambda: "#member=" not in self.driver.current_url)

    def close_details(self) -> None:
        self.one("#detail-close").click()
        self.until_details_are_closed()

    def until_tagged(self, *names):
        """Waits until exactly the rows of `names` have the tag of the agent's own row."""
        tagged = """return [...document.querySelectorAll('#rows .tag')].filter((tag) => tag.checkVisibility())
            .map((tag) => tag.closest('tr').querySelector('bdi').textContent)"""
        until(f"{names} are tagged", lambda: self.js(tagged) == list(names))

    def picture(self, name):
        """Saves a screenshot if `SWIM_PICTURES` names a directory."""
        if "SWIM_PICTURES" in os.environ:
            self.driver.save_screenshot(str(Path(os.environ["SWIM_PICTURES"]) / f"{name}.png"))
