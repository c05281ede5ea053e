"""Owns the folder and the processes of one test, and removes them at its end."""

from __future__ import annotations

import contextlib
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path

from lab.agents import Agent
from lab.hosts import LOOPBACK, Host
from lab.ports import free_port
from lab.processes import Command, Process, environment


class Lab:
    """Use it in a `with`, or call `close`. A given folder stays, and a temporary one is removed."""

    def __init__(self, program: str | Path, folder: Path | None = None) -> None:
        self.program = Path(program).absolute()
        self.folder = (folder or Path(tempfile.mkdtemp(prefix="swim-"))).absolute()
        self.folder.mkdir(parents=True, exist_ok=True)
        self.agents: list[Agent] = []
        self._processes: list[Process] = []
        self._is_temporary = folder is None

    def __enter__(self) -> Lab:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        processes = [*self._processes, *(it.process for it in self.running())]
        # Waiting for each in turn would give the survivors time to fill the cores with reports.
        for process in processes:
            process.send(signal.SIGKILL)
        for process in processes:
            process.end()
        if self._is_temporary:
            shutil.rmtree(self.folder, ignore_errors=True)

    def agent(self, name: str, *flags: str, host: Host = LOOPBACK) -> Agent:
        """Returns an agent that is not started yet.

        On loopback it picks free ports, and keeps them at a restart. In a namespace it has the
        default ports.
        """
        bind, http = f"{host.ip}:7946", "127.0.0.1:7373"
        if host.namespace is None:
            bind, http = f"{host.ip}:{free_port()}", f"{host.ip}:{free_port()}"
        self.agents.append(Agent(self.program, name, self.folder, host, list(flags), bind, http))
        return self.agents[-1]

    def agent_at(self, ip: str, name: str, *flags: str) -> Agent:
        """Returns an agent with the default ports on a loopback address, not started yet."""
        agent = self.agent(name, *flags, host=Host(ip))
        agent.bind, agent.http = f"{ip}:7946", f"{ip}:7373"
        return agent

    def running(self) -> list[Agent]:
        return [it for it in self.agents if it.is_running()]

    def start(
        self,
        name: str,
        command: Command,
        host: Host = LOOPBACK,
        env: Mapping[str, str] | None = None,
        timed: bool = False,
    ) -> Process:
        """Starts another program in the folder, with its output in NAME.log."""
        self._processes.append(Process(command, self.folder / f"{name}.log", host, env, timed))
        return self._processes[-1]

    def swim(self, *words: str | Path) -> str:
        """Returns the output of a command that needs no agent, such as `keygen`."""
        command = [self.program, *words]
        return subprocess.check_output(command, cwd=self.folder, env=environment(), text=True)

    @contextlib.contextmanager
    def logs_on_failure(self, lines: int = 10) -> Iterator[None]:
        """Prints the end of each log if the block raises an exception."""
        try:
            yield
        except BaseException:
            for log in sorted(self.folder.glob("*.log")):
                last = log.read_text(errors="replace").splitlines()[-lines:]
                print(f"--- the end of {log.name}:", *last, sep="\n", flush=True)
            raise

    def secret_file(self, name: str, text: str) -> Path:
        """Writes a file that only its owner can read."""
        path = self.folder / name
        path.touch(0o600)
        path.write_text(text)
        return path

    def quic_flags(self, name: str) -> list[str]:
        """Issues a certificate of this lab's authority, and returns the flags that use it."""
        if not (self.folder / "ca.pem").exists():
            self.swim("tls", "init", "--dir", self.folder)
        self.swim("tls", "issue", name, "--dir", self.folder)
        files = {"ca": "ca.pem", "cert": f"{name}.pem", "key": f"{name}.key"}
        return ["--transport=quic", *(f"--tls-{it}={self.folder / files[it]}" for it in files)]
