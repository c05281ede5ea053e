"""Hooks of schemathesis. They keep generated addresses from the agent, and end event streams."""

from __future__ import annotations

import json
import os
from typing import Any

import schemathesis  # type: ignore[import-not-found]
from hypothesis import strategies  # type: ignore[import-not-found]

from openapi_lib.rules import has_array_for_object, is_beyond_schema

SEED = os.environ["PEER_GOSSIP"]
# The fields of a check that make the agent connect or run something. An empty command is invalid.
CHECK_TARGETS = {
    "http": f"http://{os.environ['PEER_HTTP']}/healthz",
    "tcp": os.environ["PEER_HTTP"],
    "grpc": os.environ["PEER_HTTP"],
    "command": "",
}
# Seconds without an event after which a stream is closed.
STREAM_SILENCE = 0.05


def with_texts(value: Any, text: str) -> Any:
    """Replaces each text in a JSON value. The types and the keys stay."""
    if isinstance(value, dict):
        return {key: with_texts(item, text) for key, item in value.items()}
    if isinstance(value, list):
        return [with_texts(item, text) for item in value]
    return text if isinstance(value, str) else value


def pinned_check(check: Any) -> Any:
    """Returns a check whose target is the second agent."""
    if not isinstance(check, dict):
        return with_texts(check, "")
    targets = CHECK_TARGETS.keys() & check.keys()
    return check | {key: with_texts(check[key], CHECK_TARGETS[key]) for key in targets}


def pinned_service(service: Any) -> Any:
    """Returns a service whose checks contact only the second agent."""
    # The agent also reads an array, as the fields in their order.
    if not isinstance(service, dict):
        return with_texts(service, "")
    if not isinstance(service.get("checks"), list):
        return service
    return service | {"checks": [pinned_check(check) for check in service["checks"]]}


def end_silent_stream(response: Any, **_: Any) -> None:
    """Shortens the timeout once the headers have arrived, which may take long on a busy machine."""
    if response.headers.get("Content-Type") == "text/event-stream":
        response.raw.connection.sock.settimeout(STREAM_SILENCE)


def before_call(context: Any, case: Any, kwargs: dict[str, Any]) -> None:
    """Runs before each request of each phase."""
    kwargs["hooks"] = {"response": end_silent_stream}
    if case.path == "/v1/join":
        case.body = with_texts(case.body, SEED)
    elif case.path == "/v1/services":
        case.body = pinned_service(case.body)


def filter_failure(context: Any, failure: Any, case: Any, response: Any) -> bool:
    """Returns False for the differences that rules.py explains."""
    if type(failure).__name__ == "RejectedPositiveData":
        return not is_beyond_schema(case.path, response.json()["error"])
    if type(failure).__name__ == "AcceptedNegativeData":
        # A body with too many long tags is refused for its size.
        return response.status_code != 413 and not has_array_for_object(case.body)
    return True


def last_line(context: Any, response: Any) -> Any:
    """Returns the summary of a query for the checks. scenario.py checks the other lines."""
    return json.loads(response.content.splitlines()[-1])


schemathesis.hook(before_call)
schemathesis.hook(filter_failure)
schemathesis.deserializer("application/x-ndjson")(last_line)
# JSON Schema has formats only for one version of IP.
schemathesis.openapi.format("ip", strategies.ip_addresses().map(str))
