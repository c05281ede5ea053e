"""Steps that begin and end on a host without swim."""

from __future__ import annotations

from pathlib import Path

from host_lib import packages
from host_lib.site import DROP_INS, Site, install_command
from lib.manual import block

# A drop-in that hands the unit a token.
CREDENTIAL = "[Service]\nLoadCredential=token:/etc/swim/operator.token\n"
REFUSED = "/etc/swim/conf.d/refused.toml"
PLAINTEXT = f"{DROP_INS}/allow-plaintext.conf"
ENABLING_LINK = "/etc/systemd/system/multi-user.target.wants/swim.service"
CHECKSUMS = "sha256sum /etc/swim/swim.toml /var/lib/swim/keyring"


def assert_static_user(site: Site) -> None:
    account = site.guest.run("grep ^swim: /etc/passwd").split(":")
    assert site.unit("UID") == account[2], "the agent does not run as the user swim"


def archive_command(site: Site, release: Path) -> str:
    """Unpacks a release, and returns the manual's commands that install it."""
    (file,) = release.glob("*.tar.gz")
    unpack = "rm -rf archive; mkdir archive; tar -xzC archive --strip-components 1"
    site.guest.run(unpack, file.read_bytes())
    return "cd archive\n" + block("tasks/deployment", "put 755 swim")


def archive(site: Site) -> None:
    """The copied unit runs without the user, and takes the user once it exists."""
    guest = site.guest
    guest.run(archive_command(site, packages.NEW))
    site.start_agent()
    guest.run("! grep ^swim: /etc/passwd")
    guest.run("cd archive\n" + block("tasks/deployment", "systemd-sysusers"))
    guest.run("systemctl restart swim")
    site.wait_for_join()
    assert_static_user(site)
    guest.run("systemctl disable --now --no-reload swim")
    guest.run("rm /usr/local/bin/swim /etc/systemd/system/swim.service /etc/sysusers.d/swim.conf")
    site.erase()


def upgrade(site: Site) -> None:
    """An upgrade and a rollback keep the enabled unit, the configuration, data and keys."""
    guest = site.guest
    site.install(packages.OLD)
    site.start_agent()
    guest.run("swim meta set rack=kept; swim service add kept --port 1")
    guest.write(f"{DROP_INS}/credential.conf", CREDENTIAL)
    site.follow("tasks/access", "groupadd", packages.OLD_SOURCE)
    credential = "s,/etc/swim/operator.token,/run/credentials/swim.service/token,"
    guest.run(f"sed -i {credential} /etc/swim/conf.d/tokens.toml")
    guest.variables["SWIM_TOKEN_FILE"] = "/etc/swim/operator.token"
    checksums = guest.run(CHECKSUMS)

    for name, release, command in (
        ("new", packages.NEW, "apt install"),
        ("old", packages.OLD, "dpkg --install"),
    ):
        site.install(release, command)
        site.wait_for_join()
        guest.run(f"test /proc/{site.unit('MainPID')}/exe -ef /usr/bin/swim")
        guest.run(f"test -s {ENABLING_LINK}; systemctl is-enabled swim")
        assert_static_user(site)
        assert guest.run(CHECKSUMS) == checksums, "the configuration or the keyring has changed"
        guest.run("swim members | grep rack=kept; swim services kept | grep passing")
        guest.run(f"swim service add {name} --port 1; systemctl reload swim")
        for user in "nobody", "daemon":
            as_user = f"setpriv --reuid={user} --regid=nogroup --clear-groups"
            guest.fails(f"{as_user} cat /var/lib/swim/keyring", "Permission denied")
    guest.run("swim services new | grep passing")
    guest.run("dpkg --purge swim")
    site.erase()


def refused_upgrade(site: Site) -> None:
    """The package restarts no agent whose configuration is refused, and keeps a drop-in."""
    guest = site.guest
    site.install(packages.OLD)
    site.start_agent()
    guest.write(PLAINTEXT, "[Service]\nEnvironment=SWIM_ALLOW_PLAINTEXT=true\n")
    guest.write(REFUSED, "no_such_setting = 1\n")
    process = site.unit("MainPID")
    guest.fails(install_command(guest, packages.NEW), "refused.toml:1")
    assert site.unit("MainPID") == process, "the upgrade has stopped the agent"
    guest.until("journalctl -t swim -p warning", "refused.toml:1")
    guest.run(f"rm {REFUSED}; dpkg --configure swim")
    site.wait_for_join()
    guest.run(f"test /proc/{site.unit('MainPID')}/exe -ef /usr/bin/swim")
    guest.run(f"test -e {PLAINTEXT}; dpkg --purge swim; test ! -e {PLAINTEXT}")
    site.erase()
