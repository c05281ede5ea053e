"""A `swim agent`: its start and end, its HTTP API, its commands and its log."""

from __future__ import annotations

import json
import re
import signal
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from lab import http_client
from lab.hosts import Host
from lab.processes import Process, environment
from lab.waiting import LIMIT, Failure, wait


@dataclass(eq=False)
class Agent:
    """Made by `Lab.agent`. Each start reads the fields anew, so a test may change them."""

    program: Path
    name: str
    folder: Path
    host: Host
    flags: list[str]
    # For --bind, or None to let the agent choose.
    bind: str | None
    # For --http-addr.
    http: str
    # The program for commands, if it is not the agent's own.
    client: Path | None = None
    # Given to the agent, and used by requests and commands.
    token_file: Path | None = None
    env: dict[str, str] = field(default_factory=dict)
    # Runs the agent, as `taskset -c 0` does. It must replace itself by the agent.
    prefix: Sequence[str] = ()
    # See `Process`.
    timed: bool = False
    # The lines `key: value` that the agent printed at its last start.
    banner: dict[str, str] = field(default_factory=dict)
    _process: Process | None = None

    @property
    def log(self) -> Path:
        """The output of all its starts."""
        return self.folder / f"{self.name}.log"

    @property
    def gossip(self) -> str:
        """The address through which others join."""
        return self.banner["advertise"]

    @property
    def process(self) -> Process:
        """The process of the last start."""
        if self._process is None:
            raise Failure(f"{self.name} was never started")
        return self._process

    def start(self, *flags: str, until: str | None = "up") -> Agent:
        """Starts it with further flags, and waits for the line `up` or `ready`, or for nothing."""
        command = [*self.prefix, str(self.program), "agent", "--name", self.name]
        command += ["--http-addr", self.http]
        if self.bind:
            command += ["--bind", self.bind]
        if self.token_file:
            command += ["--http-token-file", str(self.token_file)]
        command += [*self.flags, *flags]
        self._process = Process(command, self.log, self.host, self.env, self.timed)
        if until:
            self.wait_for(until)
        return self

    def wait_for(self, line: str, limit: float = LIMIT) -> None:
        """Waits until the agent has printed `up` or `ready`, and reads its banner."""

        def banner() -> str | None:
            has_ended = not self.is_running()
            output = self.process.output()
            if f"\n{line}\n" in output:
                return output
            if has_ended:
                code, last = self.process.popen.returncode, output.strip()[-500:]
                raise Failure(f"{self.name} ended with exit code {code} at its start: {last}")
            return None

        output = wait(f"{self.name} is {line}", banner, limit)
        self.banner = dict(re.findall(r"^(\w+): (\S+)", output, re.MULTILINE))

    def is_running(self) -> bool:
        return self._process is not None and self._process.is_running()

    def end(self, how: signal.Signals = signal.SIGKILL, limit: float = LIMIT) -> int:
        """Sends a signal, waits for the end, and returns the exit code."""
        return self.process.end(how, limit)

    def request(
        self, path: str, method: str = "GET", body: object = None, limit: float = LIMIT
    ) -> http_client.Response:
        """Asks its HTTP API. Raises OSError without a response."""
        headers = {}
        if self.token_file:
            headers["Authorization"] = f"Bearer {self.token_file.read_text().strip()}"
        return http_client.request(
            self.http, path, method, body, host=self.host, headers=headers, limit=limit
        )

    def text(self, path: str, limit: float = LIMIT) -> str:
        """Returns the body of a GET, which must succeed."""
        answer = self.request(path, limit=limit)
        if answer.status != 200:
            raise Failure(f"{self.name} answers {answer.status} to GET {path}: {answer.text}")
        return answer.text

    def get(self, path: str, limit: float = LIMIT) -> Any:
        """Returns the JSON of a GET, which must succeed."""
        return json.loads(self.text(path, limit))

    def members(self) -> dict[str, Any]:
        """Returns the record of each member by its name."""
        return {member["name"]: member for member in self.get("/v1/members")["members"]}

    def states(self) -> dict[str, str]:
        """Returns the state of each member by its name."""
        return {name: member["state"] for name, member in self.members().items()}

    def metric(self, name: str) -> float:
        """Returns the sum of a metric over all its labels."""
        pattern = rf"^{re.escape(name)}(?:{{.*}})? (\S+)$"
        return sum(map(float, re.findall(pattern, self.text("/metrics"), re.MULTILINE)))

    def run(self, *words: str, limit: float = LIMIT) -> subprocess.CompletedProcess[str]:
        """Runs a command against this agent. Raises subprocess.TimeoutExpired at the limit."""
        env = {"SWIM_HTTP_ADDR": self.http}
        if self.token_file:
            env["SWIM_TOKEN_FILE"] = str(self.token_file)
        with self.host.entered():
            return subprocess.run(
                [self.client or self.program, *words],
                env=environment(env),
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=limit,
            )

    def swim(self, *words: str) -> str:
        """Returns the output of a command against this agent, which must succeed."""
        done = self.run(*words)
        if done.returncode:
            raise Failure(
                f"swim {' '.join(words)}, asked of {self.name}, ends with {done.returncode}: "
                f"{done.stderr.strip()}"
            )
        return done.stdout

    def log_entries(self) -> list[dict[str, Any]]:
        """Returns the log of all its starts. Needs `--log-format json`."""
        entries = []
        for line in self.log.read_text(errors="replace").splitlines():
            try:
                entry = json.loads(line)
            except ValueError:
                continue
            if isinstance(entry, dict):
                entries.append(entry)
        return entries
