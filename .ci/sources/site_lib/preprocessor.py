"""A preprocessor of mdBook that adapts the links of the pages, which are written for a checkout."""

from __future__ import annotations

import json
import os
import posixpath
import re
import sys
from typing import Any

# Code is matched too, so that a link in it stays as it is.
CODE_OR_LINK = re.compile(
    r"^ *```.*?^ *```$|`[^`]*`|\[(?P<text>(?:`[^`]*`|[^\[\]`])*)\]\((?P<target>[^\s)]+)\)",
    re.DOTALL | re.MULTILINE,
)


def adapt_links(page: str, markdown: str, source_url: str) -> str:
    """Points the links that leave docs/ to the repository, or removes them without its URL."""

    def adapt(found: re.Match[str]) -> str:
        if not (found["target"] or "").startswith("../"):
            return found[0]
        path = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page), found["target"]))
        if path.startswith("docs/"):
            return found[0]
        return f"[{found['text']}]({source_url}/{path})" if source_url else found["text"]

    return CODE_OR_LINK.sub(adapt, markdown)


def adapt_chapters(items: list[Any], source_url: str) -> None:
    """Adapts all pages. The other items are separators and the titles of parts."""
    for chapter in (it["Chapter"] for it in items if isinstance(it, dict) and "Chapter" in it):
        chapter["content"] = adapt_links(chapter["path"], chapter["content"], source_url)
        if chapter["path"] == "README.md":
            chapter["path"] = "index.md"
        adapt_chapters(chapter["sub_items"], source_url)


# mdBook first asks with the argument `supports`, and takes the exit code 0 for a yes.
if __name__ == "__main__" and len(sys.argv) == 1:
    _, book = json.load(sys.stdin.buffer)
    adapt_chapters(book["items"], os.environ.get("SWIM_SOURCE_URL", "").rstrip("/"))
    json.dump(book, sys.stdout)
