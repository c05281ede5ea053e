"""`.ci/sources/promises` on a small workspace and a small page."""

from __future__ import annotations

import runpy
import tempfile
import unittest
from pathlib import Path

from evidence import running_checks

FILES = {
    "Cargo.toml": 'workspace = { members = ["a", "b"], default-members = ["a"] }',
    **{f"{it}/Cargo.toml": f'package = {{ name = "{it}", edition = "2018" }}' for it in "ab"},
    "a/src/lib.rs": "mod used;\n#[test]\n#[ignore]\nfn slow() {}\n// #[test]\nfn helper() {}",
    "a/src/used.rs": "#[tokio::test]\nasync fn quick() {}",
    "a/src/unused.rs": "#[test]\nfn orphan() {}",
    "b/tests/it.rs": "#[test]\nfn tool() {}",
    "only.toml": "runner = 'case $CARGO_PKG_NAME in b) exec'",
    ".ci/s": "#!/usr/bin/env bash\n# t/no.py\na=${1:? t/no.py }\npython3 t/x.py --only disk",
}
NAMES = {"quick", "slow", "helper", "orphan", "tool", "src/used.rs", "src/lib.rs", "src/unused.rs"}
NAMES |= {".ci/s", "t/no.py", "t/x.py disk", "t/x.py clock", "t/x.py --only", "used.rs"}
RUN_BY = {
    "cargo test": {"quick", "src/used.rs"},
    "cargo test -- --include-ignored": {"quick", "src/used.rs", "slow", "src/lib.rs"},
    "cargo test --workspace --exclude=a": {"tool"},
    "cargo test --workspace --config only.toml": {"tool"},
    "cargo test --package={a,b} --test it": {"tool"},
    ".ci/agents/as-user cargo test": {"quick", "src/used.rs"},
    "cargo test --doc": set(),
    "cargo test --no-run": set(),
    "cargo test --lib filter": set(),
    "judged .ci/s": {".ci/s", "t/x.py disk"},
}


class Promises(unittest.TestCase):
    def test_only_checks_of_listed_stages_count(self) -> None:
        stages = "release_stages=(x); stage_x() { step %s; }; stage_unlisted() { step t/no.py; }"
        for step, expected in RUN_BY.items():
            with self.subTest(step), tempfile.TemporaryDirectory() as root:
                for name, text in (FILES | {".ci/stages.sh": stages % step}).items():
                    Path(root, name).parent.mkdir(parents=True, exist_ok=True)
                    Path(root, name).write_text(text)
                self.assertEqual(NAMES & set(running_checks(Path(root))), expected)

    def test_each_row_needs_a_running_check(self) -> None:
        page_errors = runpy.run_path(str(Path(__file__).with_name("promises")))["page_errors"]
        page = "| threat |\n|---|\n| A. |\n| B. |\n| C. |\n"
        page += "### Prevented by default\n- E\n  wraps.\n## Other\n- F.\n"
        found = page_errors(page, "threat", "A.\n  on\n# why\n  off\nB.\nD.\n  on\n", {"on"})
        expected = ["no stage runs off", "no check shows: B.", "the page does not say: D."]
        expected += ["promises.txt lacks: C.", "promises.txt lacks: E wraps."]
        self.assertEqual(list(found), expected)
