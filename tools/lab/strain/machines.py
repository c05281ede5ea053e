"""One machine of the cluster: its host, disk and resolver, and an agent under a service manager."""

from __future__ import annotations

import contextlib
import json
import signal
import time
from collections import Counter

from lab import Failure, Host, Lab
from lab.host_faults import Disk
from lab.strain.applications import fault_file
from lab.strain.history import Delivery, Down, Exit, Handled, Recorder
from lab.strain.plan import Fault, Instance, Plan
from lab.strain.resolver import Resolver

DNS = ("127.0.0.1", 8600)
CONSUL = "127.0.0.1:8500"
# A service manager kills an agent that has not stopped after this time.
STOP_LIMIT = 15
# A start is repeated for this time, which is longer than any fault.
START_LIMIT = 90
# The documented limits.
VALUE_BYTES = 65_536
TAG_BYTES = 512


class Machine:
    def __init__(self, lab: Lab, plan: Plan, recorder: Recorder, name: str, host: Host) -> None:
        self.name, self.host, self._plan, self._recorder = name, host, plan, recorder
        self.disk = Disk(lab.folder / f"{name}.disk", kib=4_096)
        self.resolver = Resolver(host)
        # The handlers for members and services append the fields of `Handled`.
        self._handled = lab.folder / f"{name}.handled"
        # The handler of user events appends a line for each.
        self._delivered = lab.folder / f"{name}.delivered"
        self._file = lab.folder / f"{name}.toml"
        self._edits: Counter[str] = Counter()
        self._write_configuration()
        flags = [
            *(f"--config={self._file}", f"--data-dir={self.disk.path}/swim", "--log-format=json"),
            *(f"--dns-listen={DNS[0]}:{DNS[1]}", f"--consul-listen={CONSUL}"),
            *(f"--join={address(plan, seed)}:7946" for seed in plan.agents[:2]),
            f"--tolerate-pause={plan.tolerate_pause}s",
        ]
        for handler in (
            f"member-join,member-leave,member-failed=read -r name rest &&"
            f' now=$(date +%s.%N) && echo "$now $name $SWIM_EVENT" >> {self._handled.name}',
            'service:worker,service:added=test "$SWIM_SERVICE_STATUS" != gone && exit;'
            ' now=$(date +%s.%N) && echo "$now $SWIM_SERVICE_MEMBER gone $SWIM_SERVICE_ID"'
            f" >> {self._handled.name}",
            "user:deploy=now=$(date +%s.%N) && payload=$(cat) &&"
            f' echo "$now $SWIM_USER_LTIME $SWIM_USER_ORIGIN $payload" >> {self._delivered.name}',
            *('query:load=printf %s "$SWIM_SELF_NAME"', "kv:op/=true"),
        ):
            flags += ["--event-handler", handler]
        if plan.transport == "quic":
            flags += lab.quic_flags(name)
        if plan.transport == "encrypted":
            keyring = lab.secret_file(f"{name}.keys", (lab.folder / "cluster.key").read_text())
            flags.append(f"--keyring-file={keyring}")
        self.agent = lab.agent(name, *flags, host=host)

    def _check(self, instance: Instance) -> dict[str, object]:
        # An edit lengthens a time by a millisecond, which changes no result.
        more = self._edits[instance.service]
        if instance.check == "ttl":
            return {"ttl": f"{instance.interval * 1000 + more}ms"}
        targets = {
            "http": f"http://{instance.target}:{instance.port}/health",
            "tcp": f"{instance.target}:{instance.port}",
            "command": f"test ! -e {fault_file(instance)}",
        }
        return {
            instance.check: targets[instance.check],
            "interval": f"{instance.interval * 1000 + more}ms",
            "timeout": f"{instance.timeout}s",
            "failures": instance.failures,
            "successes": instance.successes,
        }

    def _write_configuration(self) -> None:
        lines = ["leave_on_stop = false"] if self.name in self._plan.without_leave else []
        for it in self._plan.instances:
            if it.member == self.name and not it.is_added:
                lines += ["[[services]]", f'name = "{it.service}"', f'id = "{it.id}"']
                lines.append(f"port = {it.port}")
                if it.tags:
                    lines.append(f"tags = {[str(tag).zfill(TAG_BYTES) for tag in range(it.tags)]}")
                if it.check:
                    lines.append("[[services.checks]]")
                    lines += [f"{key} = {json.dumps(to)}" for key, to in self._check(it).items()]
        draft = self._file.with_suffix(".new")
        draft.write_text("\n".join(lines))
        draft.replace(self._file)

    def start(self) -> float:
        """Starts the agent again each second until it is up. Returns the time of that start."""
        deadline = self._recorder.now() + START_LIMIT
        while True:
            started = self._recorder.now()
            try:
                self.agent.start()
                return started
            except Failure as failure:
                self._recorder.add(Exit(started, self.name, str(failure)))
                if self.agent.is_running() or started > deadline:
                    raise
                time.sleep(1)

    def write_keys(self) -> None:
        """Sets the keys of the machine's application. `op/complete` follows all others."""
        size = self._plan.key_bytes.get(self.name, 0)
        keys = {
            f"data/{at}": "x" * min(VALUE_BYTES, size - at) for at in range(0, size, VALUE_BYTES)
        }
        for key, value in (keys | {"op/complete": self.name}).items():
            with contextlib.suppress(OSError):
                self.agent.request("/v1/kv", "PUT", {"set": {key: value}}, limit=10)

    def reload(self, edited_service: str) -> None:
        self._edits[edited_service] += 1
        self._write_configuration()
        self.agent.process.send(signal.SIGHUP)

    def restart(self, fault: Fault) -> None:
        """Ends the agent, and starts it again after the length of the fault."""
        self.record_exit()
        at = self._recorder.now()
        try:
            self.agent.end(signal.SIGKILL if fault.kind == "crash" else signal.SIGTERM, STOP_LIMIT)
        except Failure:
            self.agent.end()
        gone = self._recorder.now()
        time.sleep(max(0, at + fault.until - fault.at - gone))
        started = self.start()
        self._recorder.add(Down(at, self._recorder.now(), self.name, fault.kind, gone, started))

    def handled(self) -> list[Handled]:
        lines = self._handled.read_text().splitlines() if self._handled.exists() else []
        return [
            Handled(self._recorder.from_wall_clock(float(stamp)), self.name, *fields)
            for stamp, *fields in map(str.split, lines)
        ]

    def record_deliveries(self) -> None:
        for it in self.handled():
            self._recorder.add(it)
        for line in self._delivered.read_text().splitlines() if self._delivered.exists() else ():
            stamp, lamport_time, origin, payload = line.split(" ", 3)
            at = self._recorder.from_wall_clock(float(stamp))
            self._recorder.add(Delivery(at, self.name, origin, payload, int(lamport_time)))

    def record_exit(self) -> None:
        """Records it if the agent has ended by itself."""
        if not self.agent.is_running():
            process = self.agent.process
            text = f"exit code {process.popen.returncode}: {process.output()[-500:]}"
            self._recorder.add(Exit(self._recorder.now(), self.name, text))


def address(plan: Plan, name: str) -> str:
    return f"10.77.0.{plan.agents.index(name) + 1}"
