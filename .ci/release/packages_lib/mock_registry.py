"""A Cargo registry on loopback. Like crates.io, it rejects a crate whose dependencies it lacks.

The formats are those of "Registry Index" and "Registry Web API" in the Cargo Book.
"""

from __future__ import annotations

import hashlib
import io
import json
import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from lib.cargo import Json

NAME = "mock"


def error(status: int, detail: str) -> tuple[int, Json]:
    """Returns a response whose text Cargo prints."""
    return status, {"errors": [{"detail": detail}]}


def index_entry(metadata: Json, archive: bytes) -> Json:
    """Converts the metadata of an upload, which names dependencies in another way."""
    dependencies = []
    for it in metadata["deps"]:
        key = it.get("explicit_name_in_toml") or it["name"]
        renamed = {"name": key, "package": it["name"]} if key != it["name"] else {}
        dependencies.append(it | renamed | {"req": it["version_req"]})
    entry = {key: metadata[key] for key in ("name", "vers", "features")}
    return entry | {"deps": dependencies, "cksum": hashlib.sha256(archive).hexdigest()}


class MockRegistry(ThreadingHTTPServer):
    """Stores one version of each crate."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        # Cargo caches packages by this URL, and a port can repeat.
        self.url = f"http://127.0.0.1:{self.server_port}/{uuid.uuid4()}"
        self.variables = {
            f"CARGO_REGISTRIES_{NAME.upper()}_INDEX": f"sparse+{self.url}/index/",
            f"CARGO_REGISTRIES_{NAME.upper()}_TOKEN": "unused",
        }
        self.index: dict[str, Json] = {}
        self.archives: dict[str, bytes] = {}
        self.owners: dict[str, str] = {}
        # The status with which one upload fails, by the number of crates that are stored then.
        self.failures: dict[int, int] = {}

    def handle_get(self, path: str) -> tuple[int, Json | bytes]:
        match path.split("/")[2:]:
            case ["index", "config.json"]:
                return 200, {"dl": f"{self.url}/files", "api": self.url}
            case ["index", *_, name] if name in self.index:
                return 200, self.index[name]
            case ["files", name, _, "download"]:
                return 200, self.archives[name]
            case ["api", "v1", "crates", name, "owners"] if name in self.owners:
                return 200, {"users": [{"id": 1, "login": self.owners[name]}]}
        return error(404, "not found")

    def handle_upload(self, body: io.BytesIO) -> tuple[int, Json]:
        header, archive = (body.read(int.from_bytes(body.read(4), "little")) for _ in range(2))
        metadata = json.loads(header)
        name = metadata["name"]
        if status := self.failures.pop(len(self.index), None):
            return error(status, f"Please try again after {formatdate(usegmt=True)}")
        if name in self.index:
            return error(400, f"{name} is already uploaded")
        for dependency in metadata["deps"]:
            if not dependency.get("registry") and dependency["name"] not in self.index:
                return error(400, f"no known crate named {dependency['name']}")
        self.archives[name] = archive
        self.owners[name] = "owner"
        self.index[name] = index_entry(metadata, archive)
        return 200, {}


class Handler(BaseHTTPRequestHandler):
    """Passes requests to the registry."""

    server: MockRegistry
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.send(*self.server.handle_get(self.path))

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.send(*self.server.handle_upload(io.BytesIO(body)))

    def send(self, status: int, content: Json | bytes) -> None:
        body = content if isinstance(content, bytes) else json.dumps(content).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@contextmanager
def running() -> Iterator[MockRegistry]:
    """Serves an empty registry."""
    with MockRegistry() as registry:
        threading.Thread(target=registry.serve_forever).start()
        try:
            yield registry
        finally:
            registry.shutdown()
