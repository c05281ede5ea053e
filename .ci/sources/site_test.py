"""Tests how the site adapts and checks links."""

from __future__ import annotations

import tempfile
import unittest
from pathlib import Path

from site_lib.links import broken_links
from site_lib.preprocessor import adapt_links


class SiteTest(unittest.TestCase):
    def test_links_out_of_docs_lead_to_the_repository(self) -> None:
        text = "[`a.rs`](../../examples/a.rs), [limits](../../README.md#limits)"
        adapted = "[`a.rs`](URL/examples/a.rs), [limits](URL/README.md#limits)"
        self.assertEqual(adapt_links("tasks/a.md", text, "URL"), adapted)
        self.assertEqual(adapt_links("tasks/a.md", text, ""), "`a.rs`, limits")

    def test_other_links_and_code_stay(self) -> None:
        text = "[a](../events.md#a) `[b](../../b)`\n```sh\n[c](../../c)\n```\n"
        self.assertEqual(adapt_links("tasks/a.md", text, "URL"), text)

    def test_missing_files_and_anchors_are_found(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            site = Path(folder).resolve()
            (site / "index.html").write_text('<a id=a href=#a><a href=#b><img src="c.png">')
            expected = ["there is no anchor for #b", "there is no file for c.png"]
            self.assertEqual(list(broken_links(site)), [f"index.html: {it}" for it in expected])
