"""Fails when a link of the built site leads nowhere.

`.ci/sources/links` cannot show that: mdBook has its own rules for anchors, and has only docs/.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors and the links of an HTML file."""

    def __init__(self, file: Path) -> None:
        super().__init__()
        self.anchors = {""}
        self.links: set[str] = set()
        self.feed(file.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src") and tag != "base":
                self.links.add(value)


def broken_links(site: Path) -> Iterator[str]:
    """Describes each link to a file or an anchor that the site lacks."""
    pages = {file: Page(file) for file in sorted(site.rglob("*.html"))}
    if site / "index.html" not in pages:
        yield "there is no index.html"
    for file, page in pages.items():
        for link in sorted(page.links):
            url = urlsplit(link)
            if url.scheme or url.netloc:
                continue
            target = (file.parent / unquote(url.path)).resolve() if url.path else file
            if not target.is_relative_to(site) or not target.is_file():
                yield f"{file.relative_to(site)}: there is no file for {link}"
            elif target in pages and unquote(url.fragment) not in pages[target].anchors:
                yield f"{file.relative_to(site)}: there is no anchor for {link}"


if __name__ == "__main__":
    sys.exit("\n".join(f"error: {it}" for it in broken_links(Path(sys.argv[1]).resolve())) or 0)
