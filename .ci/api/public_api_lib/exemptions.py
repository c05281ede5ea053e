"""Takes out of an API what may change: hidden items, accepted breaks, and the size of settings."""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterator

from lib.cargo import Json
from public_api_lib.signatures import children, public_items

HIDDEN = {"other": "#[doc(hidden)]"}

Ids = list[int | None]


def without_hidden(api: Json) -> Json:
    """Returns an API in which no path leads to a hidden item."""
    api = copy.deepcopy(api)
    index = api["index"]
    hidden = {item["id"] for item in index.values() if HIDDEN in item["attrs"]}
    for item in index.values():
        if item["inner"].get("use", {}).get("id") in hidden:
            hidden.add(item["id"])
    for item in index.values():
        ((kind, inner),) = item["inner"].items()
        if kind in ("module", "impl", "struct", "enum"):
            key = "items" if "items" in inner else "impls"
            inner[key] = [id for id in inner[key] if id not in hidden]
    return api


def places(api: Json, module: int = 0, prefix: str = "") -> Iterator[tuple[str, Ids, int]]:
    """Yields each path of an item, member or implemented trait, its list, and its ID."""
    ids = api["index"][str(module)]["inner"]["module"]["items"]
    for entry in children(api, ids):
        use = entry["inner"].get("use")
        item = api["index"].get(str(use["id"]), entry) if use else entry
        is_glob = use and use["is_glob"]
        path = prefix + ((use or entry)["name"] or "")
        if not is_glob:
            yield path, ids, entry["id"]
        ((kind, inner),) = item["inner"].items()
        if kind == "module":
            yield from places(api, item["id"], prefix if is_glob else f"{path}::")
        elif kind in ("struct", "enum", "trait"):
            yield from places_of_members(api, path, inner)


def places_of_members(api: Json, path: str, inner: Json) -> Iterator[tuple[str, Ids, int]]:
    """Like `places`, for a struct, an enum or a trait."""
    fields = inner["kind"].get("plain", {}) if isinstance(inner.get("kind"), dict) else {}
    lists = [fields.get("fields", []), inner.get("variants", []), inner.get("items", [])]
    for block in children(api, inner.get("impls", [])):
        implementation = block["inner"]["impl"]
        if not implementation["trait"]:
            lists.append(implementation["items"])
        elif not implementation["is_negative"]:
            name = implementation["trait"]["path"].split("::")[-1]
            yield f"{path}: impl {name}", inner["impls"], block["id"]
    for ids in lists:
        for member in children(api, ids):
            yield f"{path}::{member['name']}", ids, member["id"]


def paths(api: Json) -> set[str]:
    """Returns the paths that `without` can take out."""
    return {path for path, _, _ in places(api)}


def numbered_variants(api: Json) -> set[str]:
    """Returns the paths of the variants whose numbers are written out."""
    items = ((path, api["index"][str(id)]["inner"]) for path, _, id in places(api))
    return {path for path, inner in items if inner.get("variant", {}).get("discriminant")}


def without(api: Json, unwanted: Collection[str]) -> Json:
    """Returns an API without these paths. A member also goes from the other paths of its type."""
    api = copy.deepcopy(api)
    for path, ids, id in list(places(api)):
        if path in unwanted and id in ids:
            ids.remove(id)
    return api


def with_open_structs(api: Json, structs: Collection[str]) -> Json:
    """Returns an API in which these structs may gain public fields."""
    api = copy.deepcopy(api)
    items = public_items(api)
    for path in structs:
        items[path, "struct"]["attrs"].append("non_exhaustive")
    return api
