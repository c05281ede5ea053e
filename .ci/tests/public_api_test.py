"""`.ci/public-api` on two small crates, whose items move, grow and break."""

from __future__ import annotations

import tempfile
import unittest
from pathlib import Path

from lib import rustdoc, semver_checks, signatures
from lib.cargo import Json, write_manifest

RELEASED = """
pub enum Closed { A }
#[non_exhaustive] pub enum Open { A }
pub struct Settings { pub size: u32 }
pub struct Handle(());
impl Handle {
    pub fn state(&self) -> Option<Closed> { None }
    pub fn again(self) -> Self { self }
    pub fn name(&self, _: &impl AsRef<str>) {}
}
impl From<u8> for Handle { fn from(_: u8) -> Self { Self(()) } }
pub trait Codec { fn start(&self); }
pub fn removed() {}
"""
# All items have moved to the lower crate, and `Handle` has another name there.
UPPER = "pub use lower::{Closed, Codec, Node as Handle, Open, Settings, removed};"
LOWER = RELEASED.replace("Handle", "Node")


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
            (folder / crate / "lib.rs").write_text(code)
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
            ("fn start(&self);", "fn start(&self); fn method(&self);"),
        )
        today = api(edited(UPPER, (", removed", "")), lower)
        passed, report = semver_checks.compare(api(RELEASED), today)
        self.assertFalse(passed)
        for name in ("Closed:Variant", "Settings.field", "Codec::method", "upper::removed"):
            self.assertIn(name, report)

    def test_other_types_and_stricter_bounds_are_named(self) -> None:
        lower = edited(
            LOWER,
            ("size: u32", "size: u64"),
            ("Option<Closed>", "Option<Open>"),
            ("again(self) -> Self { self }", "again(&self) -> Self { Self(()) }"),
            ("&impl AsRef<str>", "&(impl AsRef<str> + Send)"),
            ("u8", "u16"),
        )
        methods = [f"upper::Handle::{name}" for name in ("again", "name", "state")]
        self.assertEqual(
            signatures.changes(api(RELEASED), api(UPPER, lower)),
            ["upper::Handle: impl From", *methods, "upper::Settings::size"],
        )


if __name__ == "__main__":
    unittest.main()
