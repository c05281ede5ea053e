"""Sends chosen requests, and checks each response against the description."""

from __future__ import annotations

import json
from typing import Any

import jsonschema_rs  # type: ignore[import-not-found]
import schemathesis  # type: ignore[import-not-found]
from schemathesis.specs.openapi import checks  # type: ignore[import-not-found]

TOKEN = "token-of-the-test"
HEADERS = {"Authorization": f"Bearer {TOKEN}"}
CHECKS = [
    checks.status_code_conformance,
    checks.content_type_conformance,
    checks.response_headers_conformance,
    checks.response_schema_conformance,
]
# Event streams are read until the agent ends them.
SETTINGS = {"request-timeout": 3_600, "max-stream-events": 1_000_000}


class Client:
    """A client of one agent. It records the operations that have succeeded."""

    def __init__(self, url: str) -> None:
        settings = schemathesis.Config.from_dict(SETTINGS)
        self.api = schemathesis.openapi.from_url(url, headers=HEADERS, config=settings)
        self.api.validate()
        self.succeeded: set[str] = set()

    def operations(self) -> dict[str, str]:
        """Returns `METHOD PATH` by the ID of each operation."""
        return {
            operation["operationId"]: f"{method.upper()} {path}"
            for path, methods in self.api.raw_schema["paths"].items()
            for method, operation in methods.items()
        }

    def send(self, operation: str, **request: Any) -> Any:
        """Returns the response, whose status may be any that is described."""
        case = self.api.find_operation_by_id(operation).Case(**request)
        response = case.call(headers=HEADERS)
        case.validate_response(response, checks=CHECKS)
        if response.status_code == 200:
            self.succeeded.add(operation)
        return response

    def text(self, operation: str, status: int = 200, **request: Any) -> str:
        """Returns the body of a response that must have this status."""
        response = self.send(operation, **request)
        assert response.status_code == status, (operation, response.status_code, response.text)
        return str(response.text)

    def json(self, operation: str, status: int = 200, **request: Any) -> Any:
        """Does the same for a body that is JSON."""
        return json.loads(self.text(operation, status, **request))

    def query(self, **body: Any) -> set[str]:
        """Sends a query, and returns the types of its lines. schemathesis cannot check lines."""
        components = self.api.raw_schema["components"]
        schema = {"$ref": "#/components/schemas/QueryLine", "components": components}
        lines = [json.loads(it) for it in self.text("sendQuery", body=body).splitlines() if it]
        for line in lines:
            jsonschema_rs.validate(schema, line)
        return {line["type"] for line in lines}
