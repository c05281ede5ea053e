"""Runs `tools/release/publish` of the last commit with the real Cargo against a mock registry."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from lib.cargo import ROOT, packages, shipped_crates
from packages_lib.mock_registry import NAME, MockRegistry


def check_publishing(clone: Path, registry: MockRegistry, *, builds: bool) -> None:
    """Publishes all crates through an outage and a rate limit, and checks each refusal."""

    def publish(*flags: str, status: int, prints: str, stored: int) -> None:
        command = [str(clone / "tools/release/publish"), "--registry", NAME, *flags]
        command += ["--repository", "https://example.org/swim"]
        environment = os.environ | registry.variables
        result = subprocess.run(command, env=environment, capture_output=True, text=True)
        output = result.stdout + result.stderr
        if (result.returncode, len(registry.index)) != (status, stored) or prints not in output:
            sys.exit(f'{output}error: expected status {status}, {stored} crates and "{prints}"')

    def git(*words: str) -> None:
        subprocess.run(["git", "-C", clone, *words], check=True)

    subprocess.run(["git", "clone", "--quiet", "--no-tags", ROOT, clone], check=True)
    total = len(shipped_crates())
    flags = [] if builds else ["--no-verify"]
    publish("--dry-run", *flags, status=0, prints="would publish swim-cluster-util", stored=0)
    publish(status=1, prints="lacks the tag", stored=0)
    git("update-ref", f"refs/tags/v{packages(clone)['swim-agent']['version']}", "HEAD")
    (clone / "swim-core/src/lib.rs").write_text("")
    publish(status=1, prints="not committed", stored=0)
    git("restore", ".")

    registry.failures = {3: 503, 5: 429}
    publish("--no-verify", status=1, prints="again to resume", stored=3)
    last = list(registry.owners)[-1]
    owner, registry.owners[last] = registry.owners[last], "other"
    publish(status=1, prints=f"{last} belongs to other", stored=3)
    registry.owners[last] = owner
    publish("--no-verify", status=0, prints="rate limit", stored=total)
    publish(status=0, prints=f"{total} of {total} crates", stored=total)
