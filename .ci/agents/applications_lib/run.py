"""Runs each application against a new agent: run.py SWIM [APPLICATION...]"""

from __future__ import annotations

import os
import subprocess
import sys

from applications_lib.ansible import try_ansible
from applications_lib.nomad import try_nomad, try_survivor
from applications_lib.renewal import try_renewal
from applications_lib.site import Site
from applications_lib.vault import try_vault
from lab import Lab, sandbox

APPLICATIONS = {
    "ansible": try_ansible,
    "vault": try_vault,
    "renewal": try_renewal,
    "nomad": try_nomad,
    "survivor": try_survivor,
}


def main(swim: str, *names: str) -> None:
    sandbox.isolate("mount")
    # Nomad would otherwise leave control groups on the host.
    subprocess.run(["mount", "-t", "tmpfs", "none", "/sys/fs"], check=True)
    for name in names or APPLICATIONS:
        with Lab(swim) as lab, lab.logs_on_failure(30), Site(lab) as site:
            os.environ["HOME"] = str(lab.folder)
            APPLICATIONS[name](site)
            site.expect_no_refusal()
            print(f"{name} works, with {len(site.requests)} requests", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
