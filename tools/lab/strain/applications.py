"""The programs behind the instances: web servers, and workers that report to a TTL check."""

from __future__ import annotations

import contextlib
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from lab import Agent, Lab, Process, host_faults, wait
from lab.strain.history import Recorder, Report
from lab.strain.plan import Fault, Instance, Plan

WEB_SERVER = Path(__file__).with_name("web_server.py")


def fault_file(instance: Instance) -> str:
    """Names the file that exists while the instance fails or is slow. Checks by command test it."""
    return f"{instance.member}-{instance.service}.fault"


class Application:
    """The instances of one service on one host."""

    def __init__(self, lab: Lab, agent: Agent, instances: list[Instance]) -> None:
        self._lab, self.agent, self._instances = lab, agent, instances
        self.service, self.check = instances[0].service, instances[0].check
        self._file = lab.folder / fault_file(instances[0])
        self._fault = ""
        self._last_reports: dict[int, Report] = {}
        self.server = self._start_server() if self.check in ("http", "tcp") else None

    def _start_server(self) -> Process:
        ports = (str(it.port) for it in self._instances)
        command = [sys.executable, "-I", "-S", str(WEB_SERVER), str(self._file), *ports]
        server = self._lab.start(self._file.stem, command, self.agent.host)
        wait(f"{self._file.stem} listens", lambda: "listening" in server.output(), step=0.02)
        return server

    @contextlib.contextmanager
    def suffering(self, fault: Fault) -> Iterator[None]:
        self._fault = fault.kind
        with contextlib.ExitStack() as stack:
            if self.server and fault.kind == "service hangs":
                stack.enter_context(host_faults.paused(self.server))
            elif self.server and fault.kind == "service restarts":
                self.server.end()
            elif self.server or fault.kind != "service is slow":
                self._file.write_text(str(fault.level or "fails"))
                stack.callback(self._file.unlink)
            yield
        if self.server and fault.kind == "service restarts":
            self.server = self._start_server()
        self._fault = ""

    def report(self, recorder: Recorder) -> None:
        """Reports three times in a TTL, at each change of health, and after an error."""
        if self._fault in ("service hangs", "service restarts"):
            return
        is_passing = self._fault != "service fails"
        for instance in self._instances:
            at, last = recorder.now(), self._last_reports.get(instance.port)
            if last and last.is_acknowledged and last.is_passing == is_passing:
                if at < last.at + instance.interval / 3:
                    continue
            body = {"id": instance.id, "passing": is_passing}
            try:
                status = self.agent.request("/v1/services/report", "POST", body, limit=40).status
            except OSError:
                status = 0
            report = Report(at, recorder.now(), instance.port, is_passing, status == 200)
            self._last_reports[instance.port] = report
            recorder.add(report)


def start_all(lab: Lab, plan: Plan) -> list[Application]:
    """Starts the applications of all instances with a check."""
    agents = {it.name: it for it in lab.agents}
    groups: dict[tuple[str, str], list[Instance]] = defaultdict(list)
    for it in plan.instances:
        if it.check:
            groups[it.member, it.service].append(it)
    return [Application(lab, agents[member], group) for (member, _), group in groups.items()]
