"""The guest, and two native agents that form an encrypted cluster with its agent."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from host_lib import packages
from host_lib.guest import ADDRESS, LIMIT, Guest
from lab import Agent, Lab, Network, wait
from lib.cargo import ROOT
from lib.manual import block, replaced

PEERS = ("10.9.0.1", "10.9.0.2")
# Longer than the unit's WatchdogSec, and than a restart under emulation.
PAUSE = "2m"
# With `lan`, the emulated agent spends its time on refuting suspicions.
PROFILE = "wan"
SETTINGS = f"""profile = "{PROFILE}"
tolerate_pause = "{PAUSE}"
leave_on_interrupt = false
log_format = "json"
"""
DROP_INS = "/etc/systemd/system/swim.service.d"
INVITE = "ssh first sudo swim invite"
JOIN = f"{INVITE} | sudo swim init"


def install_command(guest: Guest, release: Path, part: str = "apt install") -> str:
    """Copies a package, and returns the manual's command for it. A question fails without input."""
    (package,) = release.glob("*.deb")
    # Until the version is raised, the packages of the checkout and of the release have one name.
    guest.write(package.name, package.read_bytes())
    guest.write("SHA256SUMS", (release / "SHA256SUMS").read_bytes())
    return replaced(block("tasks/install", part), "swim_VERSION_amd64.deb", package.name)


class Site:
    """Each peer has an instance of `web`, whose page is the peer's name."""

    def __init__(self, lab: Lab, network: Network, guest: Guest) -> None:
        self.lab, self.network, self.guest = lab, network, guest
        self._has_agent = False
        lab.swim("keygen", "--out", "keyring")
        self.peers = [self._start_peer(f"peer-{n}", ip) for n, ip in enumerate(PEERS, 1)]
        self.peer = self.peers[0]

    def _start_peer(self, name: str, ip: str) -> Agent:
        host, folder = self.network.host(ip), self.lab.folder / name
        folder.mkdir()
        (folder / "index.html").write_text(name)
        server = [sys.executable, "-m", "http.server", f"--directory={folder}", "8080"]
        self.lab.start(f"{name}-web", server, host)
        keyring = shutil.copy(self.lab.folder / "keyring", self.lab.folder / f"{name}.keys")
        flags = ["--cluster=production", f"--join={PEERS[0]}", f"--tolerate-pause={PAUSE}"]
        flags += [f"--profile={PROFILE}", f"--keyring-file={keyring}"]
        agent = self.lab.agent(name, *flags, host=host).start()
        agent.swim("service", "add", "web", "--port=8080")
        return agent

    def follow(self, page: str, part: str, source: Path = ROOT) -> str:
        """Runs the block of the manual that contains this text."""
        return self.guest.run(block(page, part, source))

    def save(self, page: str, *paths: str) -> None:
        """Writes the blocks of the manual that name these paths in a comment."""
        for path in paths:
            comment = "//" if path.endswith(".rules") else "#"
            self.guest.write(path, block(page, f"{comment} {path}\n"))

    def install(self, release: Path, part: str = "apt install") -> str:
        return self.guest.run(install_command(self.guest, release, part))

    def invited(self, command: str) -> str:
        """Runs a command of the manual with an invitation of the peers, which have no ssh."""
        flags = ["--cluster=production", "--keyring-file=peer-1.keys", f"--join={','.join(PEERS)}"]
        invitation = self.lab.swim("invite", *flags).encode()
        return self.guest.run(replaced(command, INVITE, "cat"), invitation)

    def start_agent(self) -> None:
        """Configures a new installation, and waits for its join."""
        self.guest.write("/etc/swim/conf.d/site.toml", SETTINGS)
        self.invited(block("tasks/deployment", JOIN))
        self.wait_for_join()

    def need_agent(self) -> None:
        """Installs and starts today's package, unless an earlier step has done so."""
        if not self._has_agent:
            self.install(packages.NEW)
            self.start_agent()
            self._has_agent = True

    def wait_for_state(self, state: str) -> None:
        """Waits until the peers list the guest in this state, at its address on their network."""

        def is_listed(peer: Agent) -> bool:
            member = peer.members().get("guest", {})
            return (member.get("state"), member.get("address")) == (state, f"{ADDRESS}:7946")

        wait(f"the guest is {state}", lambda: all(map(is_listed, self.peers)), LIMIT / 4, step=1)

    def wait_for_join(self) -> None:
        self.guest.run("swim ready --wait 5m")
        self.wait_for_state("alive")

    def unit(self, name: str) -> str:
        """Returns a property of swim.service."""
        return self.guest.run(f"systemctl show --value --property {name} swim")

    def erase(self) -> None:
        """Removes what an installation leaves behind on purpose."""
        self.guest.run(f"rm -rf /etc/swim /var/lib/{{,private/}}swim {DROP_INS}")
        self.guest.run("! grep ^swim: /etc/passwd || userdel swim")
        self.guest.variables.pop("SWIM_TOKEN_FILE", None)
