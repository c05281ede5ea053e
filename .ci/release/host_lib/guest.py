"""The virtual machine of `build-image`: its boot, and commands in it."""

from __future__ import annotations

import contextlib
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from lab import LOOPBACK, Failure, Lab, Network, wait
from lib.cargo import TARGET

IMAGE = TARGET / "tools/guest"
QEMU = "qemu-system-x86_64"
# The guest's address among the peers. ssh has its own network, so that this one can be down.
ADDRESS = "10.9.0.10"
SSH_ADDRESS, SSH_CLIENT = "10.8.0.10", "10.8.0.1"
# Seconds for one command or condition. Emulation on a busy machine is very slow.
LIMIT = 1200
# With `norandmaps`, QEMU reuses translated code, and commands start twice as fast.
KERNEL_OPTIONS = (
    "root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 mitigations=off norandmaps"
    " cryptomgr.notests no_timer_check"
)


class Guest:
    """Boots at once, and ends with the lab. Its writes never reach the image.

    The guest with the number 0 has the peers' network too. `build-image` knows three further ones.
    """

    def __init__(self, lab: Lab, network: Network, number: int = 0) -> None:
        name = f"guest-{number}" if number else "guest"
        self.ssh_address = f"10.8.0.2{number}" if number else SSH_ADDRESS
        # The environment of all commands.
        self.variables = {"DEBIAN_FRONTEND": "noninteractive"}
        self._ssh = ["ssh", "-F", "none", "-i", str(IMAGE / "key"), f"root@{self.ssh_address}"]
        self._ssh += [f"-oUserKnownHostsFile={lab.folder}/known"]
        self._ssh += [f"-oControlPath={lab.folder}/ssh-{number}"]
        self._ssh += ["-oStrictHostKeyChecking=accept-new", "-oBatchMode=yes", "-oLogLevel=error"]
        self._ssh += ["-oControlMaster=auto", "-oControlPersist=yes", "-oConnectTimeout=60"]
        self._ssh += ["-oServerAliveInterval=10", "-oServerAliveCountMax=30"]

        command = [QEMU, "-accel", "tcg", "-m", "2G", "-nodefaults", "-display", "none"]
        # While the guest computes, its clock counts 2 ns for each instruction. So its timeouts hold
        # however slow the emulation is, and its clock falls behind that of the peers.
        command += ["-icount", "shift=1"]
        # An unpacked QEMU does not find its firmware.
        share = Path(shutil.which(QEMU) or QEMU).parent.parent / "share"
        command += ["-L", f"{share}/seabios", "-L", f"{share}/qemu"]
        command += ["-kernel", f"{IMAGE}/kernel", "-initrd", f"{IMAGE}/initrd"]
        command += ["-append", f"{KERNEL_OPTIONS} systemd.hostname={name}"]
        command += ["-serial", f"file:{name}-console.log"]
        command += ["-drive", f"file={IMAGE}/disk,format=raw,if=virtio,snapshot=on"]
        command += ["-device", "virtio-rng-pci"]
        for index, bridge in enumerate(["ssh"] if number else ["ssh", "lan"]):
            tap, mac = f"{name}-{bridge}", f"52:54:00:00:0{index}:0{number}"
            LOOPBACK.run(f"ip tuntap add {tap} mode tap")
            LOOPBACK.run(f"ip link set dev {tap} up master {network.bridge(bridge)}")
            command += ["-netdev", f"tap,id={tap},ifname={tap},script=no,downscript=no"]
            command += ["-device", f"virtio-net-pci,netdev={tap},mac={mac},romfile="]
        LOOPBACK.run(f"ip address replace {SSH_CLIENT}/24 dev ssh")
        self._qemu = lab.start(f"{name}-qemu", command)

    def end(self) -> None:
        self._qemu.end()

    def _call(self, script: str, stdin: bytes = b"") -> tuple[int, str]:
        if not self._qemu.is_running():
            raise RuntimeError(f"QEMU has ended: {self._qemu.output()}")
        variables = shlex.join(f"{name}={value}" for name, value in self.variables.items())
        command = [*self._ssh, f"exec 2>&1; set -e; export {variables}\n{script}"]
        done = subprocess.run(command, input=stdin, capture_output=True, timeout=LIMIT)
        return done.returncode, (done.stdout + done.stderr).decode(errors="replace").strip()

    def run(self, script: str, stdin: bytes = b"") -> str:
        """Runs commands in root's bash, which must succeed. Returns their output and errors."""
        code, output = self._call(script, stdin)
        if code:
            raise Failure(f"exit code {code} of:\n{script}\n{output}")
        return output

    def fails(self, script: str, error: str) -> None:
        """Runs commands that must fail with this text."""
        code, output = self._call(script)
        if not code or error not in output:
            raise Failure(f"expected {error!r}, but got exit code {code} of:\n{script}\n{output}")

    def until(self, script: str, text: str = "", limit: float = LIMIT / 4) -> None:
        """Repeats commands until they succeed and print this text."""

        def prints() -> bool:
            if text not in (output := self.run(script)):
                raise Failure(output)
            return True

        wait(f"`{script}` prints {text!r}", prints, limit, step=3, ignore=(Failure,))

    def write(self, path: str, contents: str | bytes, mode: int = 0o644) -> None:
        data = contents.encode() if isinstance(contents, str) else contents
        self.run(f"install -D -m {mode:o} /dev/stdin {path}", data)

    def wait_for_boot(self) -> None:
        self.until("systemctl is-active multi-user.target", limit=LIMIT)

    def mask_generators(self) -> None:
        """The guest needs none, and they take half the time of each `daemon-reload`."""
        masks = "/etc/systemd/system-generators"
        self.run(f"mkdir -p {masks}; cd {masks}; touch $(ls /lib/systemd/system-generators)")

    @contextlib.contextmanager
    def rebooting(self) -> Iterator[None]:
        """Begins a reboot, and waits for its end after the block."""
        # /run is empty after a boot. The connection may end before the command does.
        self._call("touch /run/former-boot; systemctl reboot")
        try:
            yield
        finally:
            self.until("test ! -e /run/former-boot", limit=LIMIT)
            self.wait_for_boot()
