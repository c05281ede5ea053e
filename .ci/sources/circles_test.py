"""`.ci/sources/circles` on small crates."""

from __future__ import annotations

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

CIRCLES = Path(__file__).with_name("circles")


def circles(*layers: str, **files: str) -> list[str]:
    """The lines that it prints about a crate, but for headings. `a__b` is the file `src/a/b.rs`."""
    with tempfile.TemporaryDirectory() as folder:
        for name, text in files.items():
            file = Path(folder, "src", *name.split("__")).with_suffix(".rs")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text, "utf-8")
        page = Path(folder, "layers.md")
        rows = "".join(f"| {modules} | a job |\n" for modules in layers)
        page.write_text(f"## Layers of `{Path(folder).name}`\n\n{rows}", "utf-8")
        command: list[str | Path] = [sys.executable, CIRCLES, "--layers", page, folder]
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
        assert done.returncode == (1 if done.stdout else 0)
        lines = done.stdout.replace(f"{folder}/src/", "").splitlines()
        return [line.strip() for line in lines if not line.endswith(":")]


class Circles(unittest.TestCase):
    """Each test is one way in which files import from each other."""

    def test_imports_one_way_pass(self) -> None:
        self.assertEqual(circles(lib="mod a; mod b;", a="use crate::b::B;", b="pub struct B;"), [])

    def test_circle_names_files_and_items(self) -> None:
        found = circles(
            lib="mod a; mod b;",
            a="use crate::b::{self, B as C, inner::*}; pub fn f() { b::g(); D; }",
            b="use super::a; pub struct B; pub fn g() { a::f() } pub mod inner { pub struct D; }",
        )
        self.assertEqual(found, ["a.rs -> b.rs: B, D, g", "b.rs -> a.rs: f"])

    def test_reexport_leads_to_defining_file(self) -> None:
        found = circles(
            lib="mod a; mod b; mod c; pub use c::*; pub use b::B;",
            a="pub struct A; type T = crate::Renamed;",
            b="use crate::a::A; pub struct B;",
            c="pub use crate::b::B as Renamed;",
        )
        self.assertEqual(found, ["a.rs -> b.rs: B", "b.rs -> a.rs: A"])

    def test_import_from_containing_module_passes(self) -> None:
        files = {"lib": "mod a; pub struct Top;", "a__mod": "mod b; use b::B; pub struct A;"}
        self.assertEqual(circles(**files, a__b="use super::A; use crate::Top; pub struct B;"), [])

    def test_module_file_is_in_circle_with_other_folder(self) -> None:
        files = {
            "lib": "mod a; mod c;",
            "a__mod": "mod b; use b::B; pub struct A;",
            "c": "use crate::a::A; pub struct C;",
        }
        found = circles(**files, a__b="use crate::c::C; pub struct B;")
        self.assertEqual(
            found, ["a/b.rs -> c.rs: C", "a/mod.rs -> a/b.rs: B", "c.rs -> a/mod.rs: A"]
        )

    def test_folders_are_in_circle_although_no_files_are(self) -> None:
        found = circles(
            lib="mod a; mod c;",
            a__mod="mod high; pub mod low;",
            a__high="use crate::c::C;",
            a__low="pub struct Low;",
            c="use crate::a::low::Low; pub struct C;",
        )
        self.assertEqual(found, ["a/high.rs -> c.rs: C", "c.rs -> a: Low"])

    def test_test_modules_comments_and_strings_do_not_count(self) -> None:
        b = """
            pub struct B; // use crate::a::A;
            const TEXT: &str = "crate::a::A"; const QUOTE: char = '"'; /* crate::a::A */
            #[cfg(test)] mod tests { use crate::a::A; }
            #[cfg(test)] mod missing;
            fn f<'a>(_: &'a str) -> &'a str { r#"crate::a::A"# }
        """
        self.assertEqual(circles(lib="mod a; mod b;", a="use crate::b::B; pub struct A;", b=b), [])

    def test_path_attribute_names_the_file(self) -> None:
        found = circles(
            lib='mod a; #[path = "other/place.rs"] mod b;',
            a="use crate::b::B; pub struct A;",
            other__place="use crate::a::A; pub struct B;",
        )
        self.assertEqual(found, ["a.rs -> other/place.rs: B", "other/place.rs -> a.rs: A"])

    def test_stub_does_not_hide_a_module(self) -> None:
        files = {"a": "use crate::b::B; pub struct A;", "b": "use crate::a::A; pub struct B;"}
        real, stub = "#[cfg(unix)] mod b;", "#[cfg(not(unix))] mod b { pub struct B; }"
        for modules in (real + stub, stub + real):
            found = circles(lib=f"mod a; {modules}", **files)
            self.assertEqual(found, ["a.rs -> b.rs: B", "b.rs -> a.rs: A"])


class Layers(unittest.TestCase):
    """The folder `a` imports from the file `b`."""

    FILES = {
        "lib": "mod a; mod b;",
        "a__mod": "mod inner;",
        "a__inner": "use crate::b::B;",
        "b": "pub struct B;",
    }

    def test_import_from_lower_row_passes(self) -> None:
        self.assertEqual(circles("`a/`", "`b.rs`", **self.FILES), [])

    def test_import_from_higher_or_same_row_fails(self) -> None:
        for layers in (["`b.rs`", "`a/`"], ["`a/`, `b.rs`"]):
            self.assertEqual(circles(*layers, **self.FILES), ["a/inner.rs -> b.rs: B"])

    def test_reexport_of_higher_row_fails(self) -> None:
        files = self.FILES | {"lib": "mod a; mod b; mod c;", "c": "pub use crate::b::B;"}
        files["a__inner"] = "use crate::c::B;"
        self.assertEqual(circles("`c.rs`", "`a/`", "`b.rs`", **files), ["a/inner.rs -> c.rs: B"])

    def test_table_must_have_exactly_the_modules(self) -> None:
        expected = [
            "error: b.rs has no place in the table of layers",
            "error: the table of layers has c.rs, which is no module",
        ]
        self.assertEqual(circles("`a/`", "`c.rs`", **self.FILES), expected)


if __name__ == "__main__":
    unittest.main()
