"""Takes the README's picture of the page, and fails if the committed one is outdated.

Fonts differ between machines, so pixels are not compared. The file stores the text that it shows,
with the version, and a hash of the page's style. `.ci/agents/browser accept` writes it anew.
"""

from __future__ import annotations

import hashlib
import os
import re
import struct
import subprocess
import unittest
import zlib

from services_test import ServiceTest
from support import WEB, until

from lab import Agent
from lab.ports import free_port

PICTURE = WEB.parents[2] / "docs/figures/page.png"
ACCEPTS = os.environ.get("SWIM_ACCEPT") == "1"
WIDTH = 1240
MAX_BYTES = 100_000
# A PNG file begins with its signature and its header. The text follows in a chunk of its own.
HEADER_LENGTH = 33
TEXT_CHUNK = b"iTXtDescription\0\0\0\0\0"

# Returns the lines of the page, without the measurements and the events, which vary between runs.
TEXT = """const varying = `.last-seen:is(td), .round-trip:is(td), .stream:is(td), .facts dd,
        #events, #events-complete, .trends, .visually-hidden, .skip`;
    const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    const texts = [];
    while (walker.nextNode()) {
        const { data, parentElement: parent } = walker.currentNode;
        if (data.trim() && parent.checkVisibility() && !parent.closest(varying)) texts.push(data.trim());
    }
    return [...texts, ...[...document.querySelectorAll('[placeholder]')].map((it) => it.placeholder)]"""
# A busy machine can cause a suspicion, or mark the data as old, for a moment.
IS_CALM = """return document.querySelector('#connection-text').textContent === 'live'
    && document.querySelector('#headline-text').textContent === '1 member dead'
    && document.querySelectorAll('#rows tr[data-state=alive]').length === 4"""
BOTTOM = "document.querySelector('#services').getBoundingClientRect().bottom"


def with_text(png: bytes, text: str) -> bytes:
    chunk = TEXT_CHUNK + text.encode()
    framed = struct.pack(">I", len(chunk) - 4) + chunk + struct.pack(">I", zlib.crc32(chunk))
    return png[:HEADER_LENGTH] + framed + png[HEADER_LENGTH:]


def text_of(png: bytes) -> str:
    (length,) = struct.unpack_from(">I", png, HEADER_LENGTH)
    chunk = png[HEADER_LENGTH + 4 :][: 4 + length]
    return chunk.removeprefix(TEXT_CHUNK).decode() if chunk.startswith(TEXT_CHUNK) else ""


class Picture(ServiceTest):
    maxDiff = None

    def start_hosts(self, zones: dict[str, str]) -> list[Agent]:
        for number, (name, zone) in enumerate(zones.items(), 1):
            flags = ["--cluster=shop", f"--meta=zone={zone}"]
            seeds = [f"--join={it.bind}" for it in self.lab.agents[:1]]
            agent = self.lab.agent(name, *flags, *seeds)
            # Readers should see the default port, but a check must not need it to be free.
            agent.bind = f"127.0.1.{number}:{7946 if ACCEPTS else free_port()}"
            agent.start(until="ready")
        return self.lab.agents

    def show_failover(self) -> None:
        """Opens the page of a cluster in which the host of the primary database has crashed."""
        zones = {"web-1": "a", "web-2": "b", "web-3": "c", "db-1": "a", "db-2": "b"}
        *webs, primary, backup = self.start_hosts(zones)
        for agent in webs:
            agent.swim("service", "add", "checkout", "--port=8080", "--tag=v2")
        primary.swim("service", "add", "db", "--port=5432")
        backup.swim("service", "add", "db", "--port=5432", "--priority=2")
        self.emulate(WIDTH, 1000)
        self.prefer(motion="reduce")
        self.driver.get(f"http://{webs[0].http}/")
        until("all services are shown", lambda: "5 instances" in self.text("#service-count"))
        until("all round trips are known", lambda: self.text("#rows").count(" ms") == 4)
        primary.end()
        self.until_lines(
            "db 1 of 2 healthy, 1 gets clients",
            "passing db-2 gets clients 127.0.1.5:5432 priority 2",
            "critical db-1 127.0.1.4:5432 its member is dead",
            "checkout 3 of 3 healthy",
            *(f"passing web-{it} 127.0.1.{it}:8080 v2" for it in (1, 2, 3)),
        )
        until("the death is an event", lambda: "db-1 died" in self.text("#events"))

    def description(self) -> str | None:
        """Returns what the page shows, if it is calm."""
        if not (lines := self.js(f"{IS_CALM} && (() => {{ {TEXT} }})()")):
            return None
        text = "\n".join(lines)
        text = re.sub(r"(?<=\d):\d{4,5}\b", ":PORT", re.sub(r", up\s.*", "", text))
        style = hashlib.sha256()
        for name in ["style.css", "icon.svg"]:
            style.update((WEB / name).read_text("utf-8").encode())
        return f"{text}\nstyle {style.hexdigest()[:16]}\n"

    def take_picture(self) -> bytes:
        bottom = until("the page is calm", lambda: self.js(f"{IS_CALM} && {BOTTOM}"))
        self.emulate(WIDTH, int(bottom) + 15)

        def calm_picture() -> tuple[bytes, str] | None:
            if not (before := self.description()):
                return None
            png = self.driver.get_screenshot_as_png()
            return (png, before) if self.description() == before else None

        png, description = until("the page is calm", calm_picture)
        # A palette takes a third of the bytes.
        command = ["pngquant", "--speed=1", "--nofs", "--strip", "-"]
        return with_text(subprocess.check_output(command, input=png), description)

    def test_picture_of_the_readme_is_current(self) -> None:
        self.show_failover()
        if ACCEPTS:
            PICTURE.write_bytes(self.take_picture())
        png = PICTURE.read_bytes()
        shown = until("the page is calm", self.description)
        remedy = f"{PICTURE.name} is outdated: run `.ci/agents/browser accept`, and look at it"
        self.assertEqual(text_of(png), shown, remedy)
        self.assertLess(len(png), MAX_BYTES)


if __name__ == "__main__":
    unittest.main(verbosity=2)
