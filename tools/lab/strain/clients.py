"""The clients that follow the cluster: DNS, Consul's API, Prometheus, the HTTP API and HAProxy.

Each asks the agent on its own host, as the manual recommends.
"""

from __future__ import annotations

import dataclasses
import itertools
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from lab import Lab, http_client
from lab.strain import dns
from lab.strain.history import Answer, Listing, Recorder, Request
from lab.strain.machines import CONSUL, DNS, Machine
from lab.strain.plan import Plan
from lab.strain.tasks import Tasks

# Seconds after which an agent counts as not answering.
AGENT_LIMIT = 5
# Seconds after which a request through HAProxy has failed.
PROXY_LIMIT = 2
PROXY = "127.0.0.1:8000"
# The path of each complete list, and the names in its body.
LISTS: dict[str, tuple[str, Callable[[Any], list[str]]]] = {
    "prometheus": (
        "sd/prometheus?service=web",
        lambda body: [it["labels"]["__meta_swim_service_id"] for it in body],
    ),
    "catalog/nodes": ("catalog/nodes", lambda body: [it["Node"] for it in body]),
    "catalog/services": ("catalog/services", list),
    "health/state": (
        "health/state/any?filter=ServiceName==web",
        lambda body: [it["ServiceID"] for it in body],
    ),
}
# The configuration of docs/tasks/load-balancers.md, with room for all instances.
HAPROXY = """
global
  maxconn 500
  nbthread 1
defaults
  mode http
  timeout connect 1s
  timeout client 30s
  timeout server 30s
  option redispatch 1
resolvers swim
  nameserver agent {dns[0]}:{dns[1]}
  accepted_payload_size 65535
  timeout resolve 500ms
  hold obsolete 0s
  hold nx 1s
listen web
  bind {proxy}
  default-server resolve-opts allow-dup-ip
  server-template web {servers} _web._tcp.service.swim resolvers swim init-addr none
"""


def start_haproxy(lab: Lab, plan: Plan, machine: Machine) -> None:
    servers = len(plan.instances_of("web"))
    (lab.folder / "haproxy.cfg").write_text(HAPROXY.format(dns=DNS, proxy=PROXY, servers=servers))
    lab.start("haproxy", ["haproxy", "-db", "-f", "haproxy.cfg"], machine.host)


def http_error(machine: Machine, address: str, path: str, limit: float) -> str:
    """Returns why a GET fails, or an empty text."""
    try:
        answer = http_client.request(address, path, host=machine.host, limit=limit)
    except OSError as error:
        return repr(error)
    return "" if answer.status == 200 else f"status {answer.status}: {answer.text[:100]!r}"


def _status_error(status: int) -> str:
    return {200: "", 503: "doubt"}.get(status, f"status {status}")


class Clients:
    def __init__(self, machines: list[Machine], recorder: Recorder) -> None:
        self._recorder, self._tasks = recorder, Tasks()
        often = ("web", "db", "web", "worker", "web", "cron", "added")
        for machine in machines:
            services = itertools.cycle((*often, "shard", *often, *often, "shard", *often, "static"))
            self._tasks.repeat(0.2, self._ask_dns, machine, services)
            self._tasks.repeat(
                1, self._ask_api, machine, itertools.cycle(("/v1/members", "/healthz"))
            )
            self._tasks.repeat(0.5, self._ask_list, machine, itertools.cycle(LISTS))
            self._tasks.start(self._watch_own_host, machine)
        for machine in (machines[0], machines[-1]):
            self._tasks.repeat(0.5, Watch(machine, recorder, self._tasks.over).record)
        # Each request has a thread, or slow requests would be fewer than quick ones.
        self._tasks.repeat(0.1, self._tasks.start, self._ask_proxy, machines[-1])

    def finish(self) -> None:
        self._tasks.finish()

    def _ask_dns(self, machine: Machine, services: Iterator[str]) -> None:
        at, service = self._recorder.now(), next(services)
        try:
            reply = dns.ask(machine.host, DNS, f"{service}.service.swim", AGENT_LIMIT)
            errors = {dns.NOERROR: "", dns.NXDOMAIN: "", dns.SERVFAIL: "doubt"}
            error = errors.get(reply.code, f"response code {reply.code}")
        except OSError as failure:
            reply, error = dns.Reply(0, [], False, False), repr(failure)
        result = (reply.ports, error, reply.is_stale, reply.is_truncated)
        self._recorder.add(Answer(at, self._recorder.now(), machine.name, "dns", service, *result))

    def _ask_list(self, machine: Machine, clients: Iterator[str]) -> None:
        client = next(clients)
        self._list(machine, client, *LISTS[client])

    def _watch_own_host(self, machine: Machine) -> None:
        """Blocks as Nomad does, and so gets the last answer of a stopping agent."""
        path, index = f"catalog/node/{machine.name}?filter=Service==web&wait=2s&index=", "0"

        def names(body: Any) -> list[str]:
            return [body["Node"]["Node"]] if body else []

        while not self._tasks.over.wait(0.1):
            index = self._list(machine, "catalog/node", path + index, names)

    def _list(
        self, machine: Machine, client: str, path: str, names_in: Callable[[Any], list[str]]
    ) -> str:
        """Records a list, and returns the index for a blocking query."""
        at = self._recorder.now()
        address = machine.agent.http if client == "prometheus" else CONSUL
        try:
            got = http_client.request(address, f"/v1/{path}", host=machine.host, limit=AGENT_LIMIT)
            error = _status_error(got.status)
        except OSError as failure:
            error = repr(failure)
        names = [] if error else names_in(got.json())
        self._recorder.add(Listing(at, self._recorder.now(), machine.name, client, names, error))
        return "0" if error else got.headers.get("x-consul-index", "0")

    def _ask_api(self, machine: Machine, paths: Iterator[str]) -> None:
        at, path = self._recorder.now(), next(paths)
        error = http_error(machine, machine.agent.http, path, AGENT_LIMIT)
        self._recorder.add(Request(at, self._recorder.now(), machine.name, path, error))

    def _ask_proxy(self, machine: Machine) -> None:
        at = self._recorder.now()
        error = http_error(machine, PROXY, "/", PROXY_LIMIT)
        self._recorder.add(Request(at, self._recorder.now(), machine.name, "haproxy", error))


class Watch:
    """Follows `web` by blocking queries. It acts on its last result until the next one arrives."""

    def __init__(self, machine: Machine, recorder: Recorder, over: threading.Event) -> None:
        self._machine, self._recorder, self._over = machine, recorder, over
        self._index = "0"
        self._last = self._query()
        # The thread is not joined, because a query blocks for most of a minute.
        self._thread = threading.Thread(target=self._follow, daemon=True)
        self._thread.start()

    def _follow(self) -> None:
        while True:
            self._last = self._query()
            # The last result of a stopping agent lasts only until the next query fails.
            if not self._last.error and not self._over.is_set():
                self._record_last()
            time.sleep(0.2 if self._last.error else 0.05)

    def _query(self) -> Answer:
        empty = Answer(0, 0, self._machine.name, "watch", "web", [])
        path = f"/v1/health/service/web?passing&wait=50s&index={self._index}"
        self._index = "0"
        try:
            answer = http_client.request(CONSUL, path, host=self._machine.host)
        except OSError as error:
            return dataclasses.replace(empty, error=repr(error))
        if cause := _status_error(answer.status):
            return dataclasses.replace(empty, error=cause)
        self._index = answer.headers["x-consul-index"]
        ports = sorted(it["Service"]["Port"] for it in answer.json())
        is_stale = answer.headers["x-consul-knownleader"] == "false"
        return dataclasses.replace(empty, ports=ports, is_stale=is_stale)

    def record(self) -> None:
        assert self._thread.is_alive(), "the blocking query has ended"
        self._record_last()

    def _record_last(self) -> None:
        now = self._recorder.now()
        self._recorder.add(dataclasses.replace(self._last, at=now, until=now))
