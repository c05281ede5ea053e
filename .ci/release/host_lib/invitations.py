"""Steps in which `swim init` and `swim invite` form a cluster of their own."""

from __future__ import annotations

import contextlib
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

from host_lib import packages
from host_lib.guest import IMAGE, Guest
from host_lib.site import JOIN, Site, install_command
from lab import Failure, wait
from lib.manual import block

# Runs commands on one host, and returns their output. Raises `Failure`.
Shell = Callable[[str], str]
USER_FILES = ".config/swim/swim.toml .config/swim/keyring"
ROTATION = (
    "[ -e new.key ] || swim keygen --out new.key > new.id",
    "swim keys install --key-file new.key",
    "swim keys use $(cat new.id)",
    "swim keys rm {old}",
)


def until(shell: Shell, script: str, text: str = "") -> None:
    wait(f"`{script}` prints {text!r}", lambda: text in shell(script), 600, 2, ignore=(Failure,))


def assert_formed(shells: list[Shell]) -> None:
    for shell in shells:
        until(shell, "swim ready")
        until(shell, "swim keys list", f"sealing: require [{len(shells)}/{len(shells)}]")


def rotate(shell: Shell) -> None:
    old = shell("swim keys list").splitlines()[1].split()[0]
    for command in ROTATION:
        until(shell, command.format(old=old))


def assert_repeats(shell: Shell, command: str, files: str) -> None:
    state = f"stat -c '%i %y %u %a' {files}; sha256sum {files}"
    before = shell(state)
    shell(command)
    assert shell(state) == before, f"`{command}` has changed a file"


def fresh_hosts(site: Site) -> None:
    """Three hosts need two commands each. The third joins after a rotation."""
    create, join = block("tasks/deployment", "init --cluster"), block("tasks/deployment", JOIN)
    files = "/etc/swim/swim.toml /var/lib/swim/keyring"
    with contextlib.ExitStack() as stack:
        guests = [Guest(site.lab, site.network, number) for number in (1, 2, 3)]
        for guest in guests:
            stack.callback(guest.end)
        for guest in guests:
            guest.wait_for_boot()
            guest.mask_generators()
            guest.write(".ssh/id_ed25519", (IMAGE / "key").read_bytes(), 0o600)
            guest.write(".ssh/config", "StrictHostKeyChecking accept-new\n")
            guest.run(f"echo {guests[0].ssh_address} first >> /etc/hosts")
            guest.run(install_command(guest, packages.NEW))
        shells: list[Shell] = [guest.run for guest in guests]
        first, second, third = shells
        first(create)
        second(join)
        assert_formed([first, second])
        rotate(second)
        third(join)
        assert_formed(shells)
        for shell, command in (first, create), (second, join), (third, join):
            assert_repeats(shell, command, files)
        guests[0].fails("setpriv --reuid=nobody env HOME=/nonexistent swim invite", "sudo")
        key = first("tail -n 1 /var/lib/swim/keyring")
        for shell in shells:
            assert not re.search(f"swim-invitation|{re.escape(key)}", shell("journalctl -o cat"))


def ordinary_user(site: Site) -> None:
    """The same works without root and systemd. Each command runs twice."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
        shutil.copy(packages.NEW / "swim", folder)
        shutil.chown(folder, "nobody")

        def new_host(name: str, ip: str, init: str) -> Shell:
            host, home = site.network.host(ip, "users"), folder / name
            home.mkdir()
            shutil.chown(home, "nobody")
            as_user = ["unshare", "--uts", "sh", "-c", f'hostname {name} && exec "$@"', "sh"]
            as_user += ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
            as_user += [
                "env",
                "-i",
                "-C",
                str(home),
                f"HOME={home}",
                f"PATH={folder}:/usr/bin:/bin",
            ]

            def shell(script: str) -> str:
                with host.entered():
                    command = [*as_user, "sh", "-ec", script]
                    done = subprocess.run(command, capture_output=True, text=True)
                if done.returncode:
                    raise Failure(f"{script}: {done.stderr}")
                return done.stdout

            start = shell(init).splitlines()[-1]
            stack.callback(site.lab.start(name, as_user + shlex.split(start), host).end)
            assert_repeats(shell, init, USER_FILES)
            return shell

        first = new_host("a", "10.7.0.1", "swim init --cluster production")
        first("swim invite > ../old; swim invite | cmp - ../old")
        second = new_host("b", "10.7.0.2", "swim init --invitation - < ../old")
        assert_formed([first, second])
        rotate(first)
        assert_repeats(second, "swim init --invitation ../old", USER_FILES)
        second("swim invite > ../new")
        third = new_host("c", "10.7.0.3", "swim init --invitation ../new")
        assert_formed([first, second, third])
