"""Causes the faults of a plan at their times, and records when they really happened."""

from __future__ import annotations

import contextlib
import dataclasses
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path

from lab import Failure, Host, host_faults, network_faults
from lab.strain.applications import Application
from lab.strain.history import Recorder, Restart, Skipped
from lab.strain.machines import Machine
from lab.strain.plan import SERVICE_FAULTS, Fault
from lab.strain.schedule import resource
from lab.strain.tasks import Tasks
from lab.strain.views import own_statuses

Effect = AbstractContextManager[object]
# These need root or a module of the kernel.
OPTIONAL = ("stalling disk", "slow link")
# These act on a running process. A restart does not need one, and starts an ended agent again.
NEED_PROCESS = ("few descriptors", "pause", "little cpu", "reload")


class Injector:
    def __init__(
        self,
        machines: dict[str, Machine],
        applications: list[Application],
        recorder: Recorder,
        new_program: Path,
    ) -> None:
        self._machines, self._applications, self._recorder = machines, applications, recorder
        self._new_program = new_program
        # A plan has no conflicts, but a restart can take longer than planned.
        self._locks: dict[tuple[str, str], threading.Lock] = defaultdict(threading.Lock)

    def inject(self, planned: Fault) -> None:
        """Returns when the fault is over."""
        self._recorder.sleep_until(planned.at)
        with contextlib.ExitStack() as locks:
            if needed := resource(planned):
                for name in sorted(planned.hosts):
                    locks.enter_context(self._locks[name, needed])
            if planned.kind in NEED_PROCESS:
                planned = self._without_ended(planned)
                if not planned.hosts:
                    return
            at = self._recorder.now()
            try:
                self._cause(planned)
            except (OSError, Failure) as error:
                if planned.kind not in OPTIONAL:
                    raise
                self._recorder.add(Skipped(at, f"the fault '{planned.kind}': {error}"))
            else:
                until = self._recorder.now()
                ramp = round(max(0, (until - at) - (planned.until - planned.at)), 3)
                self._recorder.add(dataclasses.replace(planned, at=at, until=until, ramp=ramp))

    def _without_ended(self, fault: Fault) -> Fault:
        """Leaves out the agents that have ended by themselves, and records their exits."""
        for name in fault.hosts:
            self._machines[name].record_exit()
        running = [it for it in fault.hosts if self._machines[it].agent.is_running()]
        return dataclasses.replace(fault, hosts=running)

    def _cause(self, fault: Fault) -> None:
        machines = [self._machines[it] for it in fault.hosts]
        if fault.kind in ("crash", "restart", "upgrade"):
            batch = Tasks()
            for machine in machines:
                batch.start(self._restart, machine, fault)
            batch.finish()
        elif fault.kind == "reload":
            for machine in machines:
                machine.reload(fault.service)
        else:
            with contextlib.ExitStack() as effects:
                for machine in machines:
                    for effect in self._effects(fault, machine):
                        effects.enter_context(effect)
                time.sleep(fault.until - fault.at)

    def _restart(self, machine: Machine, fault: Fault) -> None:
        at = self._recorder.now()
        before = own_statuses(machine)
        if fault.kind == "upgrade":
            machine.agent.program = self._new_program
        machine.restart(fault)
        if before and (after := own_statuses(machine)) is not None:
            self._recorder.add(Restart(at, self._recorder.now(), machine.name, before, after))
        machine.write_keys()

    def _effects(self, fault: Fault, machine: Machine) -> list[Effect]:
        if fault.kind in SERVICE_FAULTS:
            return [
                it.suffering(fault)
                for it in self._applications
                if (it.agent.name, it.service) == (machine.name, fault.service)
            ]
        return [self._effect(fault, machine)]

    def _effect(self, fault: Fault, machine: Machine) -> Effect:
        here = [machine.host]
        others = [it.host for it in self._machines.values() if it.name not in fault.hosts]
        match fault.kind.split():
            case ["cut"]:
                return network_faults.cut(here, others)
            case ["one", "way"]:
                return network_faults.one_way(*((here, others) if fault.level else (others, here)))
            case ["loss"]:
                return network_faults.loss(here, others, fault.level)
            case ["slow", "link"]:
                return network_faults.slow_link(machine.host, fault.level)
            case ["flapping", "link"]:
                return flapping(here, others, fault.level)
            case ["blocked", protocol]:
                return network_faults.blocked(here, others, protocol)
            case ["rejects", what]:
                protocols = ["udp", "tcp"] if what == "all" else [what]
                return network_faults.rejecting(machine.host, protocols)
            case ["few", "descriptors"]:
                return host_faults.few_descriptors(machine.agent.process, fault.level)
            case ["full", "disk"]:
                return machine.disk.full()
            case ["stalling", "disk"]:
                return machine.disk.stalled()
            case ["silent", "resolver"]:
                return machine.resolver.silent()
            case ["pause"]:
                return host_faults.paused(machine.agent.process)
            case ["little", "cpu"]:
                return host_faults.little_cpu(machine.agent.process, fault.level)
        raise ValueError(f"unknown fault: {fault.kind}")


@contextlib.contextmanager
def flapping(one: list[Host], other: list[Host], seconds: float) -> Iterator[None]:
    """Cuts and restores the link in turn, for so many seconds each."""
    tasks = Tasks()

    def flap() -> None:
        with network_faults.cut(one, other):
            tasks.over.wait(seconds)

    tasks.repeat(seconds, flap)
    try:
        yield
    finally:
        tasks.finish()
