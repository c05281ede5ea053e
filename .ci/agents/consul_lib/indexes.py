"""Makes the same changes in Consul and in swim. Our index must rise whenever Consul's does.

A gateway such as APISIX watches `catalog/services` and `health/state/any`. It reads the instances
again only when one of their indexes moves, even if the watched answer stays the same.
"""

from __future__ import annotations

from lab import Failure, http_client, wait

WATCHED = (
    *("catalog/services", "catalog/service/shop", "catalog/nodes", "catalog/node/a"),
    *("health/service/shop", "health/service/shop?passing", "health/checks/shop"),
    *("health/state/any", "health/state/critical", "health/node/a"),
)
SHOP = {"Name": "shop", "Port": 80, "Check": {"TTL": "10m"}}
EDITS: list[dict[str, object]] = [
    {"Port": 81},
    {"Address": "127.0.0.3"},
    {"Tags": ["v2"]},
    {"Meta": {"version": "2"}},
    {"Weights": {"Passing": 2, "Warning": 2}},
    {"TaggedAddresses": {"wan": {"Address": "127.0.0.4", "Port": 1}}},
]
CHANGES = [
    ("service/register", SHOP),
    *(("service/register", body) for edit in EDITS for body in (SHOP | edit, SHOP)),
    *((f"check/{it}/service:shop", None) for it in ("warn", "fail", "pass")),
    *((f"service/maintenance/shop?enable={it}", None) for it in ("true", "false")),
    *((f"maintenance?enable={it}", None) for it in ("true", "false")),
    ("service/register", SHOP | {"ID": "second"}),
    ("service/deregister/second", None),
    ("service/deregister/shop", None),
]


def indexes(ip: str) -> dict[str, int]:
    answers = {path: http_client.request(f"{ip}:8500", f"/v1/{path}") for path in WATCHED}
    return {path: int(it.headers["x-consul-index"]) for path, it in answers.items()}


def moved(ip: str, change: str, body: object) -> set[str]:
    """Returns the paths whose index rises with this change."""
    before = indexes(ip)
    if http_client.request(f"{ip}:8500", f"/v1/agent/{change}", "PUT", body).status != 200:
        raise Failure(f"{ip} refuses {change} {body}")
    return {path for path, index in indexes(ip).items() if index > before[path]}


def compare_indexes(consul: str, swim: str) -> None:
    # Consul completes its own node with its first sync.
    wait(
        "Consul has synced",
        lambda: "lan_ipv4" in http_client.request(f"{consul}:8500", "/v1/catalog/nodes").text,
    )
    for change, body in CHANGES:
        theirs, ours = moved(consul, change, body), moved(swim, change, body)
        if change == "maintenance?enable=false":
            # Consul moves it at the end of a maintenance but not at its start, so no client can
            # follow a maintenance by it.
            theirs.discard("catalog/services")
        if not theirs or theirs - ours:
            raise Failure(f"{change} {body} moves {theirs} in Consul, and {ours} in swim")
    if max(indexes(swim).values()) >= 10**14:
        raise Failure(f"Lua would round one of {indexes(swim)}")
    print(f"{len(WATCHED)} indexes move with Consul's in {len(CHANGES)} changes")
