"""Follows the manual on a fresh Debian guest with systemd and Docker, beside native agents."""

from __future__ import annotations

import argparse
import os
import platform
import shutil
import subprocess
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from host_lib import (
    credentials,
    handlers,
    installation,
    invitations,
    packages,
    resolvers,
    trials,
    unit,
)
from host_lib.guest import IMAGE, QEMU, Guest
from host_lib.site import Site
from lab import Failure, Lab, Network, sandbox
from lib.cargo import ROOT

Step = Callable[[Site], None]
# Any selection runs in this order, so that all steps can share one guest.
STEPS: tuple[Step, ...] = (
    # These have hosts of their own.
    invitations.fresh_hosts,
    invitations.ordinary_user,
    # These need a host without swim.
    installation.archive,
    installation.upgrade,
    installation.refused_upgrade,
    # These share one running agent.
    credentials.keyring,
    credentials.tokens,
    unit.reload,
    unit.watchdog,
    handlers.handlers,
    handlers.proxy,
    resolvers.resolved,
    unit.reboot,
    resolvers.containers,
    # These leave it stopped.
    credentials.certificates,
    trials.compose,
    trials.image,
    trials.tutorial,
    unit.purge,
)
PROGRAMS = ("ip", "nft", "setpriv", "ssh", "mkfs.ext4", "mmdebstrap", QEMU)


def selected_steps() -> list[Step]:
    parser = argparse.ArgumentParser(".ci/release/host", description=__doc__)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.epilog = "\n".join(f"{it.__name__:15}{it.__doc__}" for it in STEPS)
    parser.add_argument("steps", nargs="*", metavar="STEP", help="default: all")
    names = parser.parse_args().steps
    if unknown := set(names) - {it.__name__ for it in STEPS}:
        parser.error(f"there is no step {', '.join(sorted(unknown))}")
    return [it for it in STEPS if it.__name__ in names or not names]


def prepare() -> None:
    """Does all that needs this machine's network."""
    if os.geteuid() != 0 or platform.machine() != "x86_64" or not shutil.which("apt-get"):
        sandbox.skip("no guest was booted: that needs root on Debian for x86-64")
    subprocess.run([ROOT / ".ci/lib/install", *PROGRAMS], check=True)
    if obstacle := sandbox.obstacle(*PROGRAMS):
        sandbox.skip(f"no guest was booted: {obstacle}")
    subprocess.run([Path(__file__).with_name("build-image"), IMAGE], check=True)
    packages.build()


def run(step: Step, site: Site) -> bool:
    """Prints the result of a step, and returns whether it has passed."""
    began = time.monotonic()
    try:
        step(site)
    except AssertionError:
        print(f"FAILED: {step.__name__}\n{traceback.format_exc()}", flush=True)
        print(site.guest.run("journalctl --lines 40"), flush=True)
        return False
    print(f"ok: {step.__name__}, {time.monotonic() - began:.0f} s: {step.__doc__}", flush=True)
    return True


def main() -> None:
    steps = selected_steps()
    if not sandbox.is_inside():
        prepare()
    sandbox.isolate()
    with Lab(packages.NEW / "swim") as lab, lab.logs_on_failure():
        network = Network()
        site = Site(lab, network, Guest(lab, network))
        site.guest.wait_for_boot()
        site.guest.mask_generators()
        # A run is long, so it goes on after a failure. Later failures may follow from the first.
        if failed := [step.__name__ for step in steps if not run(step, site)]:
            raise Failure(f"these steps have failed: {' '.join(failed)}")


if __name__ == "__main__":
    main()
