"""One HTTP request from a host, by TCP or a Unix socket, and never through a proxy."""

from __future__ import annotations

import http.client
import json
import socket
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.hosts import LOOPBACK, Host
from lab.waiting import LIMIT


@dataclass(frozen=True)
class Response:
    status: int
    # The names are in lower case.
    headers: dict[str, str]
    text: str

    def json(self) -> Any:
        return json.loads(self.text)


def request(
    address: str,
    path: str,
    method: str = "GET",
    body: object = None,
    *,
    host: Host = LOOPBACK,
    headers: Mapping[str, str] | None = None,
    limit: float = LIMIT,
) -> Response:
    """Asks `IP:PORT` or `unix:/PATH`, with `body` as JSON. Raises OSError without a response."""
    is_unix = address.startswith("unix:")
    connection = http.client.HTTPConnection("localhost" if is_unix else address, timeout=limit)
    headers = dict(headers or {})
    if body is not None:
        headers["Content-Type"] = "application/json"
    try:
        if is_unix:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(limit)
            connection.sock.connect(address.removeprefix("unix:"))
        else:
            with host.entered():
                connection.connect()
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        answer = connection.getresponse()
        fields = {name.lower(): value for name, value in answer.getheaders()}
        return Response(answer.status, fields, answer.read().decode(errors="replace"))
    except http.client.HTTPException as error:
        raise ConnectionError(repr(error)) from error
    finally:
        connection.close()
