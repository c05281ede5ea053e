"""Starts agents on free ports of 127.0.0.1, with a token and encryption."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

TOKEN = "token-of-the-test"
TIMEOUT = 90


def wait(what: str, holds: Callable[[], object]) -> None:
    """Waits until a condition holds."""
    deadline = time.monotonic() + TIMEOUT
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {TIMEOUT} s: {what}")
        time.sleep(0.1)


@dataclass
class Agent:
    """A running agent with its addresses."""

    process: subprocess.Popen[bytes]
    gossip: str
    http: str


class Agents:
    """Keeps the files and logs of agents in a folder. They are killed when the stack closes."""

    def __init__(self, swim: str, folder: Path, stack: contextlib.ExitStack) -> None:
        self.swim, self.folder, self.stack = swim, folder, stack
        self.key = self.new_key()

    def new_key(self) -> str:
        """Returns a new encryption key."""
        return subprocess.check_output([self.swim, "keygen"], text=True).strip()

    def secret_file(self, name: str, text: str) -> Path:
        """Writes a file that only its owner can read."""
        path = self.folder / name
        path.touch(0o600)
        path.write_text(text)
        return path

    def start(self, name: str, *flags: str) -> Agent:
        """Starts an agent and waits for its banner."""
        command = [
            *(self.swim, "agent", f"--name={name}", "--profile=local", *flags),
            *("--bind=127.0.0.1:0", "--http-addr=127.0.0.1:0"),
            f"--http-token-file={self.secret_file(f'{name}.token', TOKEN)}",
            f"--keyring-file={self.secret_file(f'{name}.keys', self.key)}",
        ]
        environment = {key: it for key, it in os.environ.items() if not key.startswith("SWIM_")}
        log = self.folder / f"{name}.log"
        with log.open("w") as file:
            process = subprocess.Popen(command, env=environment, stdout=file, stderr=file)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        wait(f"{name} is up", lambda: "\nup\n" in log.read_text() or process.poll() is not None)
        assert process.poll() is None, f"{name} has ended"
        banner = dict(re.findall(r"^(advertise|http): (\S+)", log.read_text(), re.MULTILINE))
        return Agent(process, banner["advertise"], banner["http"])
