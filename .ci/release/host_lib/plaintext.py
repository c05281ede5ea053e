"""Steps that upgrade a host of 0.10.0 without a key, reboot it, and roll it back."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator

from host_lib import packages
from host_lib.guest import LIMIT
from host_lib.installation import archive_command
from host_lib.site import DROP_INS, PAUSE, PROFILE, Site, install_command
from lab import wait

DROP_IN = f"{DROP_INS}/allow-plaintext.conf"
OUTDATED = "/etc/swim/conf.d/outdated.toml"


@contextlib.contextmanager
def old_cluster(site: Site, seed: str, program: str) -> Iterator[Callable[[], None]]:
    """Joins a peer of 0.10.0. Gives a function that waits for the installed program."""
    flags = ["--cluster=production", f"--profile={PROFILE}", f"--tolerate-pause={PAUSE}"]
    peer = site.lab.agent(f"plain-{seed}", *flags, host=site.network.host(seed))
    peer.program = packages.OLD / "swim"
    peer.start()

    def wait_for_join() -> None:
        site.guest.run("swim ready --wait 5m")
        site.guest.run(f"test /proc/{site.unit('MainPID')}/exe -ef {program}")
        wait("the guest is alive", lambda: peer.states().get("guest") == "alive", LIMIT, step=1)

    site.start_old_agent([seed])
    yield wait_for_join
    site.guest.run("systemctl disable --now --no-reload swim")
    peer.end()


def old_package(site: Site) -> None:
    """The package keeps a plaintext host in its cluster, and stops no agent in silence."""
    guest = site.guest
    site.install(packages.OLD)
    guest.write(OUTDATED, "stranger_datagrams = 500\n")
    with old_cluster(site, "10.9.0.4", "/usr/bin/swim") as wait_for_join:
        process = site.unit("MainPID")
        guest.fails(install_command(guest, packages.NEW), "outdated.toml:1")
        assert site.unit("MainPID") == process, "the upgrade has stopped the agent"
        for text in "outdated.toml:1", "sets SWIM_ALLOW_PLAINTEXT":
            guest.until("journalctl -t swim -p warning", text)
        guest.run(f"rm {OUTDATED}; dpkg --configure swim")
        wait_for_join()
        with guest.rebooting():
            pass
        wait_for_join()
        site.install(packages.OLD, "--force-confold")
        wait_for_join()

        # Only the unit knows of this seed, and no agent runs during the upgrade.
        guest.write("/etc/default/swim", "SWIM_JOIN=10.9.0.4\n")
        guest.write(f"{DROP_INS}/seed.conf", "[Service]\nEnvironmentFile=/etc/default/swim\n")
        guest.run(f"systemctl stop swim; rm {DROP_IN}; sed -i /^join/d /etc/swim/swim.toml")
        assert DROP_IN in site.install(packages.NEW), "the upgrade does not name its drop-in"
        guest.run("systemctl start swim")
        wait_for_join()
    guest.run(f"dpkg --purge swim; test ! -e {DROP_IN}; rm /etc/default/swim")
    site.erase()


def old_archive(site: Site) -> None:
    """The commands for the archive keep the old program until the host has the variable."""
    guest, program = site.guest, "/usr/local/bin/swim"
    guest.run(archive_command(site, packages.OLD))
    with old_cluster(site, "10.9.0.5", program) as wait_for_join:
        upgrade = archive_command(site, packages.NEW)
        guest.fails(upgrade, "allow_plaintext")
        wait_for_join()
        guest.write(DROP_IN, "[Service]\nEnvironment=SWIM_ALLOW_PLAINTEXT=true\n")
        guest.run(f"export SWIM_ALLOW_PLAINTEXT=true\n{upgrade}")
        with guest.rebooting():
            pass
        wait_for_join()
        guest.run(archive_command(site, packages.OLD))
        guest.run("systemctl restart swim")
        wait_for_join()
    guest.run(f"rm {program} /etc/systemd/system/swim.service")
    site.erase()
