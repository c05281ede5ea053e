"""Real agents for tests and measurements, on loopback or on hosts in network namespaces.

    with Lab(program) as lab:
        first = lab.agent("a").start()
        second = lab.agent("b", "--join", first.gossip).start()
        wait("a lists b", lambda: first.states().get("b") == "alive")

For hosts, call `sandbox.isolate()` first, and pass `host=Network().host("10.77.0.1")`.
A script finds this package with `tools` in its PYTHONPATH.
"""

from __future__ import annotations

from lab.agents import Agent
from lab.hosts import LOOPBACK, Host, Network
from lab.processes import Process
from lab.session import Lab
from lab.waiting import Failure, seconds_until, wait

__all__ = [
    "LOOPBACK",
    "Agent",
    "Failure",
    "Host",
    "Lab",
    "Network",
    "Process",
    "seconds_until",
    "wait",
]
