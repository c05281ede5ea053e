"""Steps for the life of the unit: reloads, the watchdog, a reboot and the removal."""

from __future__ import annotations

from host_lib import resolvers
from host_lib.guest import ADDRESS
from host_lib.installation import assert_static_user
from host_lib.site import Site

FILE = "/etc/swim/conf.d/reload.toml"


def reload(site: Site) -> None:
    """`systemctl reload` applies a file, or fails and leaves a warning in the journal."""
    guest = site.guest
    site.need_agent()
    assert_static_user(site)
    assert guest.run("id --groups --name swim") == "swim", "the user has further groups"
    guest.write(FILE, "[no-such-table]\n")
    guest.fails("systemctl reload swim", "failed")
    guest.until("journalctl -u swim -o cat", "reload.toml:1")
    guest.until("swim info", "the last reload has failed")
    # This file is valid, but the agent has no room for its metadata.
    guest.write(FILE, f'[metadata]\nzone = "{0:0300}"\n')
    guest.run(f"swim meta set large={0:0300}; swim check-config {FILE}")
    guest.fails("systemctl reload swim", "failed")
    guest.write(FILE, '[metadata]\nzone = "reloaded"\n')
    guest.run("systemctl reload swim; swim members --format json | grep reloaded")

    warnings = guest.run(f"journalctl -p warning -o cat _PID={site.unit('MainPID')}")
    assert "reload.toml" in warnings and '"INFO"' not in warnings, f"the warnings are: {warnings}"
    assert all(it.startswith("{") for it in warnings.splitlines()), f"not JSON: {warnings}"


def watchdog(site: Site) -> None:
    """A tolerated pause that is longer than WatchdogSec does not end the agent."""
    site.need_agent()
    process = site.unit("MainPID")
    site.guest.run(f"kill -STOP {process}; sleep 35; kill -CONT {process}")
    site.wait_for_join()
    assert site.unit("MainPID") == process, "the watchdog has ended a tolerated pause"
    assert site.unit("WatchdogUSec") not in ("0", "infinity"), "the watchdog is off"


def reboot(site: Site) -> None:
    """A reboot is a leave. The agent then starts before its network, and joins by itself."""
    guest = site.guest
    resolvers.need_forwarding(site)
    guest.run("swim service add lasting --port 1; mv /etc/systemd/network/eth1.network .")
    with guest.rebooting():
        site.wait_for_state("left")
    guest.run("systemctl is-active swim; ! swim ready")
    process = site.unit("MainPID")
    guest.run("mv eth1.network /etc/systemd/network; networkctl reload")
    site.wait_for_join()
    assert site.unit("MainPID") == process, "the agent has restarted"
    guest.until("getent hosts lasting.service.swim", ADDRESS)


def purge(site: Site) -> None:
    """A purge is a leave, and keeps the keyring."""
    site.need_agent()
    site.guest.run("systemctl start swim")
    site.wait_for_join()
    site.guest.run("dpkg --purge swim; test ! -e /etc/swim/swim.toml -a -s /var/lib/swim/keyring")
    site.wait_for_state("left")
