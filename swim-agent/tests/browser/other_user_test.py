"""Tests of the page in a real browser, for another user than that of the agent."""

from __future__ import annotations

import contextlib
import os
import select
import socket
import socketserver
import threading
import unittest

from support import PageTest, until

OTHER_USER = 4242


class Relay(socketserver.ThreadingTCPServer):
    """Passes connections on to an agent, through sockets of the other user."""

    daemon_threads = True

    def __init__(self, agent: str) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        host, port = agent.split(":")
        self.agent = (host, int(port))
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: object, client_address: object) -> None:
        assert isinstance(request, socket.socket)
        with socket.socket() as onward, contextlib.suppress(ConnectionError):
            os.fchown(onward.fileno(), OTHER_USER, -1)
            onward.connect(self.agent)
            while True:
                source = select.select([request, onward], [], [])[0][0]
                if not (data := source.recv(65_536)):
                    return
                (onward if source is request else request).sendall(data)


@unittest.skipUnless(os.geteuid() == 0, "it needs root, to act as another user")
class OtherUser(PageTest):
    def test_page_works_and_says_what_it_leaves_out(self) -> None:
        a = self.agent("a")
        a.swim("kv", "set", "password", "s3cr3t")
        a.swim("event", "deploy", "s3cr3t")
        a.swim("service", "add", "web", "--port=80", "--check-ttl=1h")
        a.swim("service", "fail", "web", "--output=s3cr3t")
        self.open(a)
        self.until_rows("a:alive")
        until("the agent's user sees the note", lambda: "s3cr3t" in self.text("#services"))
        self.assertFalse(self.one("#restricted").is_displayed())

        relay = self.enterContext(Relay(a.http))
        self.addCleanup(relay.shutdown)
        self.expected_lines.append("/v1/kv.*403")
        self.driver.get(f"http://127.0.0.1:{relay.server_address[1]}/")
        self.until_rows("a:alive")
        until("the page names its limits", self.one("#restricted").is_displayed)
        until("the payload is hidden", lambda: "payload hidden from you" in self.text("#events"))
        until("the output is left out", lambda: "output left out" in self.text("#services"))
        self.picture("other-user")
        self.one("#service-list a").click()
        self.until_details("a", "Hidden from you: only root")
        self.assertNotIn("s3cr3t", self.text("body"))


if __name__ == "__main__":
    unittest.main()
