"""Known differences between the agent and the schemas of its description.

schemathesis expects the agent to accept each request that fits a schema. But the description states
some rules only in words. A rejection passes if its error is listed here.
"""

from __future__ import annotations

import re
from typing import Any

# JSON Schema counts `1.0` as an integer.
FRACTION = r"invalid type: floating point `[0-9]+\.0`"
# Schemas count characters, and the agent counts bytes. So only long texts may be rejected.
LONG = r"(25[6-9]|2[6-9][0-9]|[3-9][0-9]{2}|[0-9]{4,})"
# Validators do not check `contentEncoding`.
BASE64 = r"Invalid (symbol|last symbol|padding|input length)"
# Regular expressions have the syntax of a Rust crate, for which there is no format.
REGEX = r"error: |the expressions exceed"
# A rule across fields would need `oneOf`, for which many generators produce unusable types.
PAYLOAD = [r"payload and payload_base64 exclude each other", BASE64, rf"a name of {LONG} bytes"]
# A rule across fields, and a length in bytes.
REASON = [r"only the start of a maintenance", r"reason.* 512 bytes"]

ERRORS = {
    "/v1/members": [
        REGEX,
        # The limit is for the sum of three lists.
        r"parameters exceed the maximum",
    ],
    "/v1/rtt": [
        # A rule across parameters: `from` and `to` differ.
        r"no round trip from .* to itself",
    ],
    "/v1/metadata": [
        # A rule across fields.
        r"is in both set and remove",
        # The limit is a setting, and includes the keys that the agent has already.
        r"bytes encoded is above the limit",
    ],
    "/v1/event": PAYLOAD,
    "/v1/query": [
        *PAYLOAD,
        REGEX,
        FRACTION,
        # The limit is for the sum of two lists.
        r"members and patterns are above the limit",
    ],
    "/v1/kv": [
        BASE64,
        rf"a key of {LONG} bytes",
        # A rule across fields.
        r"is in more than one of",
        # Patterns have no portable "does not begin with".
        r"begins the keys of swim itself",
    ],
    "/v1/services": [
        FRACTION,
        # Rules across fields.
        r"a check has exactly one of|only an HTTP check has|tls_ca_file needs|either tls_ca_file",
        # The rules of HTTP for headers and for CONNECT.
        r"the name of a header|the header |headers, with|expected a method",
        # The range of a text such as `1m30s`, and the addresses `0.0.0.0` and `::`.
        r"the times of a check are|the address must be one that clients can reach",
        # No format has both IP addresses and host names with underscores.
        r"the address must be an IP address or a host name",
        # Lengths in bytes, and control characters.
        r"an ID has 1 to|tags of 1 to|the metadata has at most|tls_ca_file is a path",
    ],
    "/v1/services/report": [
        # It depends on the service.
        r"has no TTL check",
        # A rule across fields.
        r"warning: it needs passing",
    ],
    "/v1/services/maintenance": REASON,
    "/v1/maintenance": REASON,
    "/v1/sd/prometheus": [
        # A rule across parameters.
        r"expected service and all, or agents and port",
        r"absent: it needs agents",
    ],
}


def is_beyond_schema(path: str, error: str) -> bool:
    """Returns whether an error is about a rule that the schemas do not express."""
    return any(re.search(pattern, error) for pattern in ERRORS.get(path, []))


def has_array_for_object(body: Any) -> bool:
    """Returns whether a body or one of its checks is an array.

    serde reads an array as the fields of a struct in their order. Releases accept that, and clients
    in PHP or Lua send `[]` for an empty object. The description does not offer it.
    """
    checks = body.get("checks") if isinstance(body, dict) else None
    objects = [body, *checks] if isinstance(checks, list) else [body]
    return any(isinstance(it, list) for it in objects)
