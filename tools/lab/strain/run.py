"""Runs one plan in a sandbox: start, schedule, recovery, and a crash of all agents.

Usage: python3 -m lab.strain.run PROGRAM OLD_PROGRAM [FOLDER]. It reads a history with only a plan,
and prints the whole history. Without FOLDER, its files are in memory and vanish with the sandbox.
"""

from __future__ import annotations

import contextlib
import datetime
import os
import re
import resource
import sys
import time
from pathlib import Path

from lab import LOOPBACK, Agent, Lab, Network, network_faults, sandbox, seconds_until
from lab.strain import applications, clients, commands, resolver, views
from lab.strain.checker import recovery
from lab.strain.checker.facts import SETTLE, SPREAD
from lab.strain.history import History, Logged, Recorder, Resources, View
from lab.strain.injection import Injector
from lab.strain.machines import Machine, address
from lab.strain.plan import Fault, Plan
from lab.strain.stalls import StallMeter
from lab.strain.tasks import Tasks

# Seconds in which all must agree, after the start and after the last fault.
AGREEMENT_LIMIT = 60


class Run:
    def __init__(self, lab: Lab, plan: Plan, old_program: Path) -> None:
        self.lab, self.plan, self.recorder = lab, plan, Recorder(plan)
        resolver.use_in_sandbox(lab.folder)
        lab.swim("keygen", "--out", "cluster.key")
        network = Network()
        self.machines = [
            Machine(lab, plan, self.recorder, name, network.host(address(plan, name)))
            for name in plan.agents
        ]
        if any(it.kind == "upgrade" for it in plan.faults):
            for agent in lab.agents:
                agent.program = old_program
        self.applications = applications.start_all(lab, plan)
        self.background = Tasks()

    def run(self) -> None:
        StallMeter(self.lab.agents, self.applications, self.recorder, self.background)
        self.start_cluster()
        before = [views.usage(it) for it in self.machines]
        following = clients.Clients(self.machines, self.recorder)
        for agent in self.lab.agents:
            self.background.repeat(2, commands.read_back, agent, self.recorder)
        self.follow_schedule()
        # The clients go on until the last fault excuses nothing.
        time.sleep(SETTLE + SPREAD)
        self.wait_for_agreement()
        self.wait_for_resources(before)
        following.finish()
        self.crash_all()
        self.background.finish()

    def start_cluster(self) -> None:
        for machine in self.machines:
            machine.start()
            machine.write_keys()
        for it in self.applications:
            if it.check == "ttl":
                self.background.repeat(0.5, it.report, self.recorder)
        self.wait_for_agreement(is_start=True)
        front = self.machines[-1]
        clients.start_haproxy(self.lab, self.plan, front)
        seconds_until(lambda: not clients.http_error(front, clients.PROXY, "/", 1), 5, step=0.2)

    def follow_schedule(self) -> None:
        machines = {it.name: it for it in self.machines}
        injector = Injector(machines, self.applications, self.recorder, self.lab.program)
        tasks = Tasks()
        self.recorder.begin_schedule()
        for fault in self.plan.faults:
            tasks.start(injector.inject, fault)
        for agent in self.lab.agents:
            own = [it for it in self.plan.commands if it.agent == agent.name]
            tasks.start(commands.operate, agent, own, self.recorder)
        self.recorder.sleep_until(self.plan.seconds)
        tasks.finish()

    def wait_for_agreement(self, is_start: bool = False) -> None:
        """Records the views when they agree, or at the limit."""
        found: list[View] = []

        def agree() -> bool:
            now = self.recorder.now()
            found[:] = [View(now, it.name, views.view(it)) for it in self.machines]
            return not recovery.differences(found, self.plan, all_healthy=is_start)

        seconds_until(agree, AGREEMENT_LIMIT, step=1)
        for view in found:
            self.recorder.add(view)

    def wait_for_resources(self, before: list[dict[str, int]]) -> None:
        found: dict[str, Resources] = {}

        def have_returned() -> bool:
            for machine, level in zip(self.machines, before):
                if machine.name not in found or recovery.excess(found[machine.name]):
                    now, used = self.recorder.now(), views.usage(machine)
                    found[machine.name] = Resources(now, machine.name, level, used)
            return not any(map(recovery.excess, found.values()))

        seconds_until(have_returned, AGREEMENT_LIMIT, step=0.7)
        for resources in found.values():
            self.recorder.add(resources)

    def crash_all(self) -> None:
        """Shows what the disks hold, which can differ from what the agents had in memory."""
        tasks = Tasks()
        for machine in self.machines:
            tasks.start(machine.restart, Fault(0, 0, "crash", [machine.name]))
        tasks.finish()
        time.sleep(SPREAD + 0.1)
        for machine in self.machines:
            tasks.start(self.read_last_values, machine)
        tasks.finish()

    def read_last_values(self, machine: Machine) -> None:
        """Tries again after an error, because the checker requires this reading."""
        seconds_until(
            lambda: commands.read_back(machine.agent, self.recorder), AGREEMENT_LIMIT, step=1
        )

    def history(self) -> History:
        """Adds the exits, the deliveries and the logs, also if the run has broken."""
        started = [it for it in self.machines if it.agent.log.exists()]
        for machine in started:
            machine.record_exit()
            machine.record_deliveries()
        self.read_logs([it.agent for it in started])
        return self.recorder.history()

    def read_logs(self, agents: list[Agent]) -> None:
        for agent in agents:
            for entry in agent.log_entries():
                stamp = datetime.datetime.fromisoformat(entry.pop("timestamp")).timestamp()
                level, message = entry.pop("level"), entry.pop("message", "")
                ignored = ("target", "span", "spans", "incarnation", "address")
                fields = {key: str(it) for key, it in entry.items() if key not in ignored}
                at = self.recorder.from_wall_clock(stamp)
                self.recorder.add(Logged(at, agent.name, level, message, fields))
            text = agent.log.read_text(errors="replace")
            for panic in re.findall(r"^thread .* panicked at .*\n.*", text, re.MULTILINE):
                self.recorder.add(Logged(self.recorder.now(), agent.name, "ERROR", panic))


def main() -> None:
    if not sandbox.is_inside():
        sys.exit("error: a run mounts over files of the system, so start it with tools/strain")
    program, old_program, *kept = map(Path, sys.argv[1:])
    plan = History.load(sys.stdin.read()).plan
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 65_536), min(most, 65_536)))
    if not kept:
        LOOPBACK.run("mount -t tmpfs files /dev/shm")
    with Lab(program, kept[0] if kept else Path("/dev/shm")) as lab:
        run = Run(lab, plan, old_program)
        try:
            with contextlib.ExitStack() as tunnels:
                for machine in run.machines if plan.has_tunnel else ():
                    tunnels.enter_context(network_faults.tunnel(machine.host))
                run.run()
        finally:
            print(run.history().dump(), end="", flush=True)
    # The threads of servers and blocking queries never end, and need no orderly shutdown.
    os._exit(0)


if __name__ == "__main__":
    main()
