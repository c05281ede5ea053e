"""`.ci/sources/circles` on small crates."""

from __future__ import annotations

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

CIRCLES = Path(__file__).with_name("circles")


def circles(**files: str) -> list[str]:
    """The lines that it prints about a crate. `a__b` is the file `src/a/b.rs`."""
    with tempfile.TemporaryDirectory() as folder:
        for name, text in files.items():
            file = Path(folder, "src", *name.split("__")).with_suffix(".rs")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text, "utf-8")
        done = subprocess.run(
            [sys.executable, CIRCLES, folder], stdout=subprocess.PIPE, text=True, check=False
        )
        assert done.returncode == (1 if done.stdout else 0)
        return [line.replace(f"{folder}/src/", "").strip() for line in done.stdout.splitlines()[1:]]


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


if __name__ == "__main__":
    unittest.main()
