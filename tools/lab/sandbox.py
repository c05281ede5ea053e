"""Moves a script into network, mount and process namespaces of its own.

Its traffic then cannot leave them. The kernel removes all its processes, links and mounts when the
script ends, even by SIGKILL, and several scripts can use the same addresses at once.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from typing import NoReturn

INSIDE = "LAB_SANDBOX"
PROGRAMS = ("unshare", "setpriv", "ip", "nft")
TRIAL = (
    "ip link add br0 type bridge && ip link add v0 type veth peer name v1 && nft add table inet t"
    " && nft add chain inet t c '{ type filter hook input priority 0; }'"
    " && nft add rule inet t c numgen random mod 100 '<' 1 drop"
)


def report_skipped(what: str) -> int:
    """Prints what this machine cannot do, and returns the exit code: 1 with SWIM_REQUIRE=1."""
    print(f"SKIPPED: {what}", flush=True)
    return int(os.environ.get("SWIM_REQUIRE") == "1")


def skip(what: str) -> NoReturn:
    """Ends the script because this machine cannot run it."""
    sys.exit(report_skipped(what))


def is_inside() -> bool:
    return INSIDE in os.environ


def _unshare() -> list[str]:
    user = [] if os.geteuid() == 0 else ["--map-root-user"]
    return ["unshare", *user, "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]


def obstacle(*programs: str) -> str | None:
    """Returns why this machine cannot make a sandbox with these further programs, or None."""
    if missing := [it for it in (*PROGRAMS, *programs) if not shutil.which(it)]:
        return f"{', '.join(missing)} missing"
    done = subprocess.run([*_unshare(), "sh", "-c", TRIAL], capture_output=True, text=True)
    return (done.stderr.strip().splitlines() or ["not permitted"])[0] if done.returncode else None


def wrap(command: Sequence[str]) -> list[str]:
    """Returns a command that runs this one in a new sandbox, which ends with the calling thread."""
    # The shell stays as process 1, where it reaps orphans.
    init = ["sh", "-c", 'ip link set lo up && "$@"; exit $?', "sh"]
    return ["setpriv", "--pdeathsig", "KILL", *_unshare(), "env", f"{INSIDE}=1", *init, *command]


def isolate(*programs: str) -> None:
    """Runs this script again in a sandbox, and returns only there. Skips it if that fails."""
    if is_inside():
        return
    if error := obstacle(*programs):
        skip(f"no network namespaces: {error}")
    try:
        sys.exit(subprocess.run(wrap([sys.executable, *sys.orig_argv[1:]])).returncode)
    except KeyboardInterrupt:
        sys.exit(130)
