"""Sends the same requests to Consul and to swim, and compares status, headers and bodies.

Run by .ci/agents/consul in an empty network namespace: compare.py SWIM
Each field of Consul's answer must be in ours with the same type, and some with the same value.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from consul_lib.indexes import compare_indexes
from consul_lib.servers import start_consul, start_swim
from lab import Failure, Lab, http_client
from lab.http_client import Response
from lab.waiting import seconds_until

SWIM, CONSUL = "127.0.0.1", "127.0.0.2"
# The fields of the mesh and of network coordinates.
OMITTED = {"Proxy", "Connect", "ServiceProxy", "ServiceConnect", "Coord"}
# The tagged addresses that Consul adds by itself.
OMITTED |= {"lan_ipv4", "wan_ipv4"}
# The objects whose keys describe the program itself.
OPAQUE = {"DebugConfig", "Stats", "Definition", "NodeMeta", "Node.Meta", "Member.Tags"}
SAME_VALUE = {
    *("Node", "NodeName", "Datacenter", "Service", "ServiceName", "ServiceID", "CheckID"),
    *("Status", "AggregatedStatus", "Service.Port", "ServicePort", "Passing", "Tags"),
    *("ServiceTags", "version", "grpc.Address", "grpc.Port"),
    *("rpc.EnableTagOverride", "rpc.Weights.Warning", "service:rpc.Type"),
}


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    body: object = None
    # The status of swim, if it differs from Consul's on purpose.
    our_status: int | None = None
    # Whether Consul lists more checks, because swim has one for each instance.
    has_fewer_checks: bool = False
    # The name of the whole body in the sets above.
    name: str = ""


def get(*paths: str, **options: Any) -> list[Request]:
    return [Request("GET", path, **options) for path in paths]


def put(path: str, body: object = None, our_status: int | None = None) -> Request:
    return Request("PUT", f"agent/{path}", body, our_status)


def register(body: object, our_status: int | None = None) -> Request:
    return put("service/register", body, our_status)


TTL = {"TTL": "10m"}
PASSING = {"Status": "passing", **TTL}
TAGGED = {"grpc": {"Address": "grpc://127.0.0.1:1", "Port": 1}}
HEALTH = ("health/service/web", "health/service/web?passing", "health/checks/web", "agent/checks")
REQUESTS = [
    *get("status/leader", "status/peers", "catalog/datacenters", "agent/services", "agent/checks"),
    *get("agent/self", "catalog/nodes", "catalog/nodes?near=_agent", name="Node"),
    *get("agent/members", "agent/members?segment=_all", name="Member"),
    # As py-consul, Go, .NET and Spring write a registration.
    register({"name": "web", "id": "w/1 ü", "port": 80, "tags": ["v1"], "checks": [{"ttl": "5m"}]}),
    register({"ID": "w2", "Name": "web", "Port": 81, "Check": None, "Checks": [PASSING]}),
    register({"Name": "Order_API", "Port": 0, "EnableTagOverride": False, "Check": PASSING}),
    put(
        "service/register?token=&replace-existing-checks=true",
        {
            **{"ID": "w3", "Name": "web", "Address": "shop.example", "Port": 82, "Tags": ["v2"]},
            **{"Meta": {"version": "2"}, "Weights": {"Passing": 3, "Warning": 1}},
            "Check": {"TTL": 600e9, "Header": {}, "DeregisterCriticalServiceAfter": "1.5m"},
        },
    ),
    *get("agent/services", "agent/service/w2", "agent/service/w/1%20%C3%BC", "agent/service/no"),
    *get("catalog/services", "catalog/services?stale", "catalog/services?consistent&dc=dc1"),
    *get("catalog/service/web", "catalog/service/WEB?tag=v2", "catalog/service/order_api"),
    *get("catalog/service/no", "catalog/node/a", "catalog/node/no", "catalog/node-services/a"),
    *get("catalog/node-services/no", "catalog/nodes?node-meta=rack:7", "health/node/a"),
    *get("health/node/no", "health/checks/no", "health/service/no", "health/service/", *HEALTH),
    *get("health/service/web?passing=t&index=1&wait=1.5s", "health/service/web?passing=false"),
    *get("health/service/web?wait=soon", "health/service/web?index=x"),
    *get(*(f"health/state/{it}" for it in ("any", "passing", "warning", "critical", "unknown"))),
    *get(
        "health/service/web?filter=" + quote('Service.Meta.version == "2" or v1 in Service.Tags'),
        "health/service/web?filter=" + quote("Service.Meta.version != `2`"),
        "health/service/web?filter=" + quote("Checks.Status == critical"),
        "catalog/service/web?filter=" + quote("not (ServiceTags is empty) and ServicePort != 80"),
        "agent/services?filter=" + quote("Service == web"),
        "agent/checks?filter=" + quote("Status != passing"),
    ),
    put("check/pass/service%3Aw%2F1%20%C3%BC?note=fine"),
    put("check/warn/service:w2"),
    put("check/update/service:w3", {"status": "passing", "output": "fine"}),
    *get(*HEALTH, "health/state/warning", "agent/health/service/name/web"),
    *get("agent/health/service/id/w3", "agent/health/service/id/w2"),
    put("check/fail/service:w3"),
    *get(*HEALTH, "agent/health/service/id/w3"),
    put("check/pass/no"),
    put("check/update/service:w3", {"Status": "fine"}),
    # A second check, which outlasts a registration unless that replaces the checks.
    put("check/register", {"Name": "disk", "ServiceID": "w2", **TTL}),
    put("check/register", {"Name": "disk", "ServiceID": "no", **TTL}),
    register({"ID": "w2", "Name": "web", "Port": 81, "Check": TTL}),
    *get("agent/checks"),
    put("check/pass/disk"),
    *get("agent/checks"),
    put("service/register?replace-existing-checks", {"ID": "w2", "Name": "web", "Check": TTL}),
    register({"Name": "db", "Checks": [TTL, {"TCP": ":1", "Interval": "1s"}, PASSING]}),
    *get("agent/checks"),
    put("check/pass/service:db:2"),
    put("check/deregister/service:db:1"),
    put("check/deregister/no"),
    *get("agent/checks"),
    put("service/deregister/db"),
    put("service/deregister/db"),
    put("service/maintenance/w3?enable=True&reason=deploy"),
    put("service/maintenance/w3"),
    put("service/maintenance/no?enable=true"),
    *get(*HEALTH, has_fewer_checks=True),
    put("service/maintenance/w3?enable=false"),
    put("maintenance?enable=true"),
    *get("agent/checks", "health/service/web?passing"),
    put("maintenance?enable=false"),
    *get(*HEALTH, "agent/service/register", "agent/check/pass/service:w3"),
    Request("POST", "agent/service/register", {"Name": "web"}),
    register({}),
    register([]),
    register({"Name": "x", "Port": "80"}),
    register({"Name": "x", "Prot": 80}),
    register({"Name": "x", "Address": "0.0.0.0"}),
    register({"Name": "x", "Check": {"HTTP": "http://127.0.0.1:1"}}),
    register({"Name": "x", "Check": {"TTL": "soon"}}),
    *get("catalog/services"),
    register(
        {
            **{"Name": "rpc", "Port": 1, "Tags": ["x" * 3_000], "TaggedAddresses": TAGGED},
            **{"EnableTagOverride": True, "Weights": {"Passing": 5, "Warning": 2}},
            "Check": {"GRPC": "127.0.0.1:1/orders", "GRPCUseTLS": True, "Interval": "1s"},
        }
    ),
    *get("agent/services", "agent/checks", "catalog/service/rpc", "health/service/rpc"),
    register({"Name": "rpc", "Check": {"HTTP": "http://a:b@:1", "TCP": ":1", "Interval": "1s"}}),
    *get("agent/checks"),
    put("service/deregister/rpc"),
    # The differences that the manual lists.
    *get("kv/missing", "session/list", "health/connect/web", our_status=501),
    *get("catalog/services?dc=other", "catalog/nodes?filter=Name==a", our_status=400),
    register({"Name": "x", "Check": {"Args": ["true"], "Interval": "1s"}}, 400),
    register({"Name": "x", "Check": {"AliasService": "web"}}, 400),
    register({"Name": "x", "Port": 80, "Connect": {"SidecarService": {}}}, 400),
    put("check/register", {"Name": "of the host", **TTL}, 400),
]


def identity(row: Any) -> str:
    """Returns the text by which an element of a list is found in the other list."""
    if not isinstance(row, dict):
        return ""
    if isinstance(row.get("Service"), dict):
        return identity(row["Service"])
    keys = ("CheckID", "ServiceID", "ID" if "Service" in row else "Node", "Name")
    return next(str(row[key]) for key in keys if key in row)


def differences(theirs: Any, ours: Any, path: str, request: Request) -> Iterator[str]:
    def is_among(names: set[str]) -> bool:
        return any(path.endswith(f".{name}") for name in names)

    has_rows = isinstance(theirs, list) and any(isinstance(it, dict) for it in theirs)
    if theirs is None and not ours or is_among(OMITTED):
        return
    if theirs is None and is_among({"ServiceTags"}):
        return  # Consul forgets them in one route.
    if type(theirs) is not type(ours):
        yield f"{path}: {theirs!r} in Consul, {ours!r} in swim"
    elif isinstance(theirs, dict):
        for key in [] if is_among(OPAQUE) else theirs.keys() - OMITTED - {"consul"}:
            if key in ours:
                yield from differences(theirs[key], ours[key], f"{path}.{key}", request)
            else:
                yield f"{path}.{key} is missing"
        if request.path.startswith(("agent/checks", "agent/services")) and path == ".":
            yield from (f"{key} is not in Consul" for key in ours.keys() - theirs.keys())
    elif is_among(SAME_VALUE) and not has_rows and theirs != ours:
        yield f"{path}: {theirs!r} in Consul, {ours!r} in swim"
    elif isinstance(theirs, list):
        their_rows = {identity(it): it for it in theirs if identity(it) != "consul"}
        our_rows = {identity(it): it for it in ours}
        for key in their_rows.keys() | our_rows.keys():
            if key in our_rows and key in their_rows:
                yield from differences(their_rows[key], our_rows[key], path, request)
            elif key in our_rows or not (request.has_fewer_checks and key.startswith("service:")):
                yield f"{path}: only one of them has {key!r}"


def compare(request: Request) -> list[str]:
    def send(ip: str) -> Response:
        return http_client.request(
            f"{ip}:8500", f"/v1/{request.path}", request.method, request.body
        )

    theirs, ours = send(CONSUL), send(SWIM)
    if ours.status != (request.our_status or theirs.status) or request.our_status == theirs.status:
        return [f"{theirs.status} {theirs.text!r} in Consul, {ours.status} {ours.text!r} in swim"]
    if request.our_status:
        return []
    found = [
        f"the header {name} is {ours.headers.get(name)!r}, and {value!r} in Consul"
        for name, value in theirs.headers.items()
        if (name.startswith("x-consul") or name == "allow")
        and name not in ours.headers
        or name in ("content-type", "x-consul-knownleader")
        and ours.headers.get(name) != value
    ]
    if not found and theirs.headers.get("content-type") == "application/json":
        found += differences(theirs.json(), ours.json(), f".{request.name}", request)
    return found


def main(swim: str) -> None:
    failures = 0
    with Lab(swim) as lab, lab.logs_on_failure():
        start_consul(lab, CONSUL, "a", seed=CONSUL)
        start_swim(lab, SWIM, "a")
        compare_indexes(CONSUL, SWIM)
        for request in REQUESTS:
            found = compare(request)
            # Consul's agent may not have sent a change to its catalog yet.
            if found and request.method == "GET" and not failures:
                found = found if seconds_until(lambda: not compare(request), 10) is None else []
            if found:
                print(f"{request.method} {request.path} {request.body or ''}", *found, sep="\n  ")
                failures += 1
    if failures:
        raise Failure(f"{failures} of {len(REQUESTS)} answers differ from Consul's")
    print(f"{len(REQUESTS)} answers agree with Consul's")


if __name__ == "__main__":
    main(*sys.argv[1:])
