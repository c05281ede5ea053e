"""Compares what cargo-semver-checks does not: types, bounds and implementations of traits.

The types are those of parameters, results, fields, constants and aliases, and the defaults of type
parameters.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from lib.cargo import Json

# Implementations that `derive` adds, and that no program can name.
UNSTABLE_TRAITS = {"StructuralPartialEq", "TrivialClone"}

Items = dict[tuple[str, str], Json]


@dataclass(frozen=True)
class Promise:
    """An item has these types for all programs that meet these bounds."""

    item: str
    types: str
    bounds: frozenset[str]

    @property
    def key(self) -> tuple[str, str]:
        """What today's API must have too.

        The types of an implementation identify it. rustdoc lists `impl From<A> for B` under `A`
        only while both are in one crate.
        """
        return "" if ": impl " in self.item else self.item, self.types


def children(api: Json, ids: list[int | None]) -> list[Json]:
    """Returns the items with these IDs."""
    return [api["index"][str(id)] for id in ids if str(id) in api["index"]]


def public_items(api: Json, module: int = 0, prefix: str = "") -> Items:
    """Returns the items of a merged crate (`rustdoc.merge`) by public path and kind."""
    items: Items = {}
    for item in children(api, api["index"][str(module)]["inner"]["module"]["items"]):
        if item["visibility"] != "public":
            continue
        use = item["inner"].get("use")
        path = prefix + ((use or item)["name"] or "")
        if use:
            foreign = {"id": use["id"], "inner": {"foreign": {}}}
            item = api["index"].get(str(use["id"]), foreign)
        if "module" in item["inner"]:
            is_glob = use and use["is_glob"]
            items |= public_items(api, item["id"], prefix if is_glob else f"{path}::")
        else:
            items[path, next(iter(item["inner"]))] = item
    return items


class Reader:
    """Lists the promises of an API."""

    def __init__(self, api: Json, released: Items) -> None:
        self.api, self.items = api, public_items(api)
        # An item is named by a path of the release, so that it may move and be renamed.
        shared = sorted(released.keys() & self.items.keys(), reverse=True)
        self.names = {self.items[key]["id"]: key[0] for key in shared}

    def promises(self) -> Iterator[Promise]:
        """Yields the promises of all public items."""
        for (path, _), item in self.items.items():
            yield from self._promises(path, item, {})

    def _promises(self, path: str, item: Json, block: Json) -> Iterator[Promise]:
        """Yields the promises of an item and its members. `block` is the `impl` that has it."""
        ((kind, inner),) = item["inner"].items()
        owner = block.get("for")
        types, generics = inner, {}
        if kind == "foreign":
            types = self.api["paths"][str(item["id"])]["path"][-1]
        elif kind == "function":
            # Each `impl Trait` among the parameters is among the generics too.
            inputs = [without_impl_bounds(type) for _, type in inner["sig"]["inputs"]]
            types = [inputs, inner["sig"]["output"], inner["header"]["is_async"]]
            generics = inner["generics"]
        elif kind != "struct_field":
            generics = inner.get("generics", {})
            defaults = [
                it["kind"].get("type", {}).get("default") for it in generics.get("params", [])
            ]
            types = [inner.get("type"), inner.get("bounds"), list(filter(None, defaults))]
        bounds = {*self._bounds(generics, owner), *self._bounds(block.get("generics", {}), owner)}
        yield Promise(path, self._text([types, owner], owner), frozenset(bounds))
        if kind in ("struct", "enum", "trait", "variant"):
            for member in self._members(kind, inner):
                yield from self._promises(f"{path}::{member['name']}", member, {})
            blocks = inner.get("impls", []) + inner.get("implementations", [])
            for implementation in children(self.api, blocks):
                yield from self._promises_of_block(path, implementation["inner"]["impl"])

    def _promises_of_block(self, path: str, block: Json) -> Iterator[Promise]:
        trait, members = block["trait"], children(self.api, block["items"])
        if block["blanket_impl"] or block["is_synthetic"]:
            return
        if trait:
            name = trait["path"].split("::")[-1]
            if name in UNSTABLE_TRAITS or self._has_private_type([trait, block["for"]]):
                return
            bounds = frozenset(self._bounds(block["generics"], None))
            types = self._text([trait, block["for"]], None)
            yield Promise(f"{path}: impl {name}", types, bounds)
        for member in members:
            if "assoc_type" in member["inner"] if trait else member["visibility"] == "public":
                yield from self._promises(f"{path}::{member['name']}", member, block)

    def _members(self, kind: str, inner: Json) -> list[Json]:
        """Returns the variants, the public fields, or the items of a trait."""
        if kind in ("enum", "trait"):
            return children(self.api, inner["variants" if kind == "enum" else "items"])
        if not isinstance(inner["kind"], dict):
            return []
        (fields,) = inner["kind"].values()
        members = children(self.api, fields if isinstance(fields, list) else fields["fields"])
        return [field for field in members if kind == "variant" or field["visibility"] == "public"]

    def _bounds(self, generics: Json, owner: Any) -> Iterator[str]:
        """Yields what generics ask of a program. Each parameter is `Sized` unless it opts out."""
        params = [param for param in generics.get("params", []) if "type" in param["kind"]]
        bounds: dict[str, list[Json]] = defaultdict(list)
        for param in params:
            bounds[self._text({"generic": param["name"]}, None)] += param["kind"]["type"]["bounds"]
        for predicate in generics.get("where_predicates", []):
            if bound := predicate.get("bound_predicate"):
                bounds[self._text(bound["type"], owner)] += bound["bounds"]
        for place, (subject, listed) in enumerate(bounds.items()):
            # The name of an `impl Trait` is its text.
            subject = str(place) if place < len(params) else subject
            asked = [it for it in listed if it.get("trait_bound", {}).get("modifier") != "maybe"]
            yield from (f"{subject}: {self._text(bound, owner)}" for bound in asked)
            if len(asked) == len(listed):
                yield f"{subject}: Sized"

    def _has_private_type(self, node: Any) -> bool:
        if isinstance(node, list):
            return any(map(self._has_private_type, node))
        if not isinstance(node, dict):
            return False
        item = self.api["index"].get(str(node.get("id")))
        is_private = item and item["crate_id"] == 0 and item["id"] not in self.names
        return bool(is_private) or self._has_private_type(list(node.values()))

    def _text(self, node: Any, owner: Any) -> str:
        return json.dumps(self._normal(node, owner))

    def _normal(self, node: Any, owner: Any) -> Any:
        """Returns a type or a bound with names for IDs, and with `owner` for `Self`."""
        if node == {"generic": "Self"} and owner:
            return self._normal(owner, None)
        if isinstance(node, list):
            return [self._normal(item, owner) for item in node]
        if not isinstance(node, dict):
            return node
        if "id" not in node:
            return {key: self._normal(value, owner) for key, value in node.items()}
        # The module in which another crate defines a type may change with its version.
        path = self.api["paths"].get(str(node["id"]), {"path": [node["path"]]})["path"]
        name = self.names.get(node["id"], f"{path[0]}::{path[-1]}")
        return [name, self._normal(node["args"], owner)]


def without_impl_bounds(node: Any) -> Any:
    """Returns a type with a bare `impl` for each `impl Trait`."""
    if isinstance(node, list):
        return [without_impl_bounds(item) for item in node]
    if not isinstance(node, dict):
        return node
    if "impl_trait" in node:
        return "impl"
    return {key: without_impl_bounds(value) for key, value in node.items()}


def changes(released: Json, today: Json) -> list[str]:
    """Returns the items of a release that are missing, or have other types or stricter bounds."""
    items = public_items(released)
    offered = defaultdict(list)
    for promise in Reader(today, items).promises():
        offered[promise.key].append(promise.bounds)
    broken = set()
    for promise in Reader(released, items).promises():
        if not any(bounds <= promise.bounds for bounds in offered[promise.key]):
            broken.add(promise.item)
    return sorted(broken)
