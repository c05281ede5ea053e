"""`.ci/api/public-api` on two small crates, whose items move, grow and break."""

from __future__ import annotations

import tempfile
import unittest
from pathlib import Path

from lib.cargo import Json, write_manifest
from public_api_lib import exemptions, rustdoc, semver_checks, signatures

RELEASED = """
pub enum Closed { A }
#[non_exhaustive] pub enum Open { A }
pub struct Settings { pub size: u32 }
pub struct Handle(());
pub struct Limits { pub low: u32 }
pub struct Opaque { inner: () }
impl Handle {
    pub fn state(&self) -> Option<Closed> { None }
    pub fn again(self) -> Self { self }
    pub fn name(&self, _: &impl AsRef<str>) {}
}
impl From<u8> for Handle { fn from(_: u8) -> Self { Self(()) } }
pub trait Codec { fn start(&self); }
pub fn removed() {}
pub async fn wait() {}
pub struct Builder<T = u32>(T);
"""
# All items have moved to the lower crate, and `Handle` has another name there.
UPPER = "pub use lower::{*, Node as Handle};"
LOWER = RELEASED.replace("Handle", "Node")
WITH_HIDDEN = """
#[doc(hidden)] pub mod internal { pub struct Shown; pub fn free_function() {} }
mod private { pub struct free_export; #[doc(hidden)] pub struct free_type; }
pub use {internal::Shown, private::free_type};
#[doc(hidden)] pub use private::free_export;
impl Shown {
    pub fn kept_plain() {}
    #[doc(hidden)] pub fn free_method() {}
}
#[doc(hidden)] impl Shown { pub fn free_block() {} }
"""


def api(upper: str, lower: str = "") -> Json:
    """Returns the API of a workspace with these two crates."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        write_manifest(folder, {"workspace": {"members": ["upper", "lower"], "resolver": "3"}})
        for crate, code in (("upper", upper), ("lower", lower)):
            below = {"lower": {"path": "../lower"}} if crate == "upper" else {}
            package = {"name": crate, "edition": "2024"}
            manifest = {"package": package, "lib": {"path": "lib.rs"}, "dependencies": below}
            write_manifest(folder / crate, manifest)
            (folder / crate / "lib.rs").write_text(f"#![allow(dead_code)]\n{code}")
        return rustdoc.read(folder, ["upper", "lower"])


def edited(code: str, *edits: tuple[str, str]) -> str:
    """Returns the code with each edit, which must apply."""
    for old, new in edits:
        assert old in code, old
        code = code.replace(old, new)
    return code


class PublicApi(unittest.TestCase):
    """Changes that keep old programs working pass, and the others are named."""

    def test_moved_and_extended_items_pass(self) -> None:
        lower = edited(
            LOWER,
            ("Open { A }", "Open { A, B }"),
            ("inner: ()", "inner: (), pub outer: ()"),
            ("fn start(&self);", "fn start(&self); fn end(&self) {}"),
            ("-> Self { self }", "-> Node { self }"),
            ("pub fn removed", "#[doc(hidden)] pub fn removed"),
            ("&impl AsRef<str>", "&(impl AsRef<str> + ?Sized)"),
        )
        released, today = api(RELEASED), api(UPPER, lower)
        passed, report = semver_checks.compare(released, today)
        self.assertTrue(passed, report)
        self.assertEqual(signatures.changes(released, today), [])

    def test_new_variants_fields_and_required_methods_fail(self) -> None:
        lower = edited(
            LOWER,
            ("Closed { A }", "Closed { A, Variant }"),
            ("pub size: u32", "pub size: u32, pub field: u32"),
            ("pub low: u32", "pub low: u32, high: u32"),
            ("fn start(&self);", "fn start(&self); fn method(&self);"),
            ("pub fn removed", "fn removed"),
        )
        passed, report = semver_checks.compare(api(RELEASED), api(UPPER, lower))
        self.assertFalse(passed)
        added = ("Closed:Variant", "Settings.field", "Limits.private", "Codec::method")
        for name in (*added, "upper::removed"):
            self.assertIn(name, report)

    def test_other_types_and_stricter_bounds_are_named(self) -> None:
        lower = edited(
            LOWER,
            ("size: u32", "size: u64"),
            ("Option<Closed>", "Option<Open>"),
            ("again(self) -> Self { self }", "again(&self) -> Self { Self(()) }"),
            ("&impl AsRef<str>", "&(impl AsRef<str> + Send)"),
            ("u8", "u16"),
            ("async fn", "fn"),
            ("T = u32", "T = u64"),
        )
        methods = ("Handle::again", "Handle::name", "Handle::state")
        items = ("Builder", "Handle: impl From", *methods, "Settings::size", "wait")
        changes = signatures.changes(api(RELEASED), api(UPPER, lower))
        self.assertEqual(changes, [f"upper::{item}" for item in items])

    def test_hidden_items_may_change(self) -> None:
        released = exemptions.without_hidden(api(WITH_HIDDEN))
        today = api(edited(WITH_HIDDEN, ("free_", "other_"), ("internal", "shared")))
        passed, report = semver_checks.compare(released, today)
        self.assertTrue(passed, report)
        self.assertEqual(signatures.changes(released, today), [])
        changes = signatures.changes(released, api(edited(WITH_HIDDEN, ("kept_", "other_"))))
        self.assertEqual(changes, ["upper::Shown::kept_plain"])

    def test_only_the_accepted_breaks_pass(self) -> None:
        today = edited(
            RELEASED,
            ("pub size", "pub bytes"),
            ("pub fn removed", "fn removed"),
            ("Closed { A }", "Closed { A, B }"),
            ("fn again", "fn anew"),
            ("impl From<u8> for Handle { fn from(_: u8) -> Self { Self(()) } }", ""),
        )
        apis = api(RELEASED), api(today)
        names = ("Settings::size", "Settings::bytes", "removed", "Closed::B", "Handle::again")
        accepted = {f"upper::{name}" for name in names}
        self.assertLess(accepted, exemptions.paths(apis[0]) ^ exemptions.paths(apis[1]))
        pruned = [exemptions.without(it, accepted) for it in apis]
        passed, report = semver_checks.compare(*pruned)
        self.assertTrue(passed, report)
        self.assertEqual(signatures.changes(*pruned), ["upper::Handle: impl From"])

    def test_only_open_structs_gain_fields(self) -> None:
        today = edited(
            RELEASED, ("pub size", "pub more: u8, pub size"), ("pub low", "pub up: u8, pub low")
        )
        apis = (
            exemptions.with_open_structs(api(it), ["upper::Settings"]) for it in (RELEASED, today)
        )
        passed, report = semver_checks.compare(*apis)
        self.assertFalse(passed)
        self.assertIn("Limits.up", report)
        self.assertNotIn("Settings.more", report)


if __name__ == "__main__":
    unittest.main()
