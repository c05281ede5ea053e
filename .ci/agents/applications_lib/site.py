"""An agent with tokens, behind a proxy on port 8500 that records the requests of an application.

Applications hide many refusals, and repeat a registration silently if it reads back differently.
"""

from __future__ import annotations

import contextlib
import http.client
import select
import socket
import threading
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from lab import Failure, Lab, http_client

TOKEN = "the-token-of-the-applications"
OPERATOR_TOKEN = "the-token-of-the-operator"
AGENT = "127.0.0.1:8501"


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    status: int
    answer: bytes


class Site(ThreadingHTTPServer):
    def __init__(self, lab: Lab) -> None:
        super().__init__(("127.0.0.1", 8500), Proxy)
        self.lab = lab
        self.requests: list[Request] = []
        flags = ["--cluster=dc1", f"--consul-listen={AGENT}", "--consul-writes", "--data-dir=swim"]
        flags += [f"--http-service-token-file={lab.secret_file('service.token', TOKEN)}"]
        self.token = TOKEN
        self.agent = lab.agent("swim", *flags)
        self.agent.token_file = lab.secret_file("full.token", OPERATOR_TOKEN)
        self.agent.start(until="ready")
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def accept(self, *tokens: str) -> None:
        """Replaces the tokens of the applications."""
        self.lab.secret_file("service.token", "\n".join(tokens))
        self.agent.swim("reload")
        self.token = tokens[0]

    def get(self, path: str, token: str | None = None) -> Any:
        """Asks the agent without the proxy."""
        headers = {"X-Consul-Token": token or self.token}
        return http_client.request(AGENT, f"/v1/{path}", headers=headers).json()

    def passing(self, service: str) -> list[Any]:
        return [row["Service"] for row in self.get(f"health/service/{service}?passing")]

    def count(self, part: str) -> int:
        """Returns the number of requests with this text in their path."""
        return sum(part in it.path for it in self.requests)

    def expect_no_refusal(self) -> None:
        """Fails for each error, except for two that Consul gives too."""
        accepted = {it.path for it in self.requests if it.status == 200}

        def is_early(request: Request) -> bool:
            # Ansible asks for a service before it adds it. Nomad's first report to a check races
            # with the registration.
            is_unknown = request.status == 404 or b"not have associated TTL" in request.answer
            return is_unknown and request.path in accepted

        if refused := {it for it in self.requests if it.status != 200 and not is_early(it)}:
            raise Failure(f"the agent has refused {refused}")


class Proxy(BaseHTTPRequestHandler):
    server: Site

    def has_client_ended(self) -> bool:
        is_readable = bool(select.select([self.connection], [], [], 0)[0])
        return is_readable and not self.connection.recv(1, socket.MSG_PEEK)

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        # Either side may end during a blocking query.
        with (
            contextlib.suppress(OSError),
            contextlib.closing(http.client.HTTPConnection(AGENT)) as agent,
        ):
            agent.request(self.command, self.path, body or None, dict(self.headers))
            response = agent.getresponse()
            answer = response.read()
            # This proxy keeps the blocking queries of an ended client open, with its old token.
            if response.status == 401 and self.has_client_ended():
                return
            self.server.requests.append(Request(self.command, self.path, response.status, answer))
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name.lower() != "transfer-encoding":
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(answer)

    do_GET = do_PUT = do_POST = do_DELETE = forward
