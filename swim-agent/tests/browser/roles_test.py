"""Tests of the page in a real browser: which instances get clients."""

from __future__ import annotations

import json
import signal
import unittest

from lists_test import ListTest
from services_test import LINES, ServiceTest, instance
from support import Agent, until

from lab import LOOPBACK, http_client
from lab.ports import free_port
from lab.strain import dns

# An agent prefers its own instances after a minute of isolation.
ISOLATION_LIMIT = 180.0


class Roles(ServiceTest):
    def asked_agent(self, *flags: str) -> Agent:
        """Starts the agent `a`, with DNS and Consul's API."""
        self.dns_port, self.consul = free_port(), f"127.0.0.1:{free_port()}"
        listeners = [f"--dns-listen=127.0.0.1:{self.dns_port}", f"--consul-listen={self.consul}"]
        return self.agent("a", *listeners, *flags)

    def ports_by_dns(self) -> list[int]:
        return dns.ask(LOOPBACK, ("127.0.0.1", self.dns_port), "db.service.swim", 30).ports

    def ports_by_consul(self) -> list[int]:
        answer = http_client.request(self.consul, "/v1/health/service/db?passing")
        return [row["Service"]["Port"] for row in json.loads(answer.text)]

    def test_isolated_backup_gets_the_clients(self) -> None:
        # A refused connection would show that the agent's own network works.
        a = self.asked_agent("--crash-evidence=false")
        # In a smaller cluster, an isolated agent declares the others dead.
        b, *others = (self.agent(name, "--join", a.bind) for name in "bcd")
        a.swim("service", "add", "db", "--port=1", "--priority=2")
        b.swim("service", "add", "db", "--port=2")
        self.open(a)
        self.until_lines(
            "db 2 of 2 healthy, 1 gets clients",
            "passing b gets clients 127.0.0.1:2",
            "passing a idle backup 127.0.0.1:1 priority 2",
        )
        self.assertEqual(self.ports_by_dns(), [2])
        self.until_rows("a:alive", "b:alive", "c:alive", "d:alive")
        for agent in [b, *others]:
            agent.process.send(signal.SIGKILL)
        self.until_lines(
            "db 2 of 2 healthy, 1 gets clients",
            "passing a gets clients 127.0.0.1:1 priority 2",
            "passing b idle, out of reach 127.0.0.1:2",
            limit=ISOLATION_LIMIT,
        )
        self.assertEqual(self.ports_by_dns(), [1])
        self.assertRegex(a.swim("services"), " a .* gets clients")
        self.picture("isolated-backup")

    def test_backup_of_a_warning_is_not_idle(self) -> None:
        a = self.asked_agent()
        a.swim("service", "add", "db", "--port=1", "--priority=2")
        a.swim("service", "add", "db", "--id=main", "--port=2", "--check-ttl=1h")
        a.swim("service", "warn", "main", "--output=slow")
        self.open(a)
        self.until_lines(
            "db 2 of 2 healthy, 2 get clients",
            "warning a main gets DNS clients 127.0.0.1:2 ttl: slow",
            "passing a gets Consul clients 127.0.0.1:1 priority 2",
        )
        self.assertEqual((self.ports_by_dns(), self.ports_by_consul()), ([2], [1]))
        self.emulate(390, 900)
        self.prefer(scheme="dark")
        self.picture("warning-primary-phone")

    def test_own_zone_comes_first(self) -> None:
        a = self.asked_agent("--prefer-zone", "--meta=zone=east")
        for port, name, zone in [(1, "b", "west"), (2, "c", "east")]:
            agent = self.agent(name, "--join", a.bind, f"--meta=zone={zone}")
            agent.swim("service", "add", "db", f"--port={port}")
        self.open(a)
        title = "db 2 of 2 healthy, 1 gets clients"
        self.until_lines(
            title, "passing c gets clients 127.0.0.1:2", "passing b idle, other zone 127.0.0.1:1"
        )
        self.assertEqual(self.ports_by_dns(), [2])
        # This changes the choice, and no instance.
        a.swim("meta", "set", "zone=west")
        self.until_lines(
            title, "passing b gets clients 127.0.0.1:1", "passing c idle, other zone 127.0.0.1:2"
        )
        self.assertEqual(self.ports_by_dns(), [1])
        self.prefer(scheme="dark")
        self.picture("zones")
        self.one("#service-list [data-member=c]").click()
        self.until_lines("passing db idle, other zone 127.0.0.1:2", below="#detail")

    def test_backup_comes_before_six_failed_primaries(self) -> None:
        a = self.asked_agent()
        a.swim("service", "add", "db", "--port=7", "--priority=2")
        for port in range(1, 7):
            a.swim("service", "add", "db", f"--id=db{port}", f"--port={port}", "--check-ttl=1h")
            a.swim("service", "fail", f"db{port}", "--output=full")
        self.open(a)
        self.until_lines(
            "db 1 of 7 healthy, 1 gets clients",
            "passing a gets clients 127.0.0.1:7 priority 2",
            *(f"critical a db{port} 127.0.0.1:{port} ttl: full" for port in range(1, 5)),
        )
        self.assertEqual(self.ports_by_dns(), [7])
        self.picture("six-failed")


class RolesOfFakeAgent(ListTest):
    def first_words(self) -> list[str]:
        return [line.partition(" 10.0.0.1")[0] for line in self.js(LINES, "#services")]

    def test_agent_without_roles_gets_no_guess(self) -> None:
        self.with_instances([instance("db", 1), instance("db", 2) | {"priority": 2}])
        expected = ["db 2 of 2 healthy", "passing node-1", "passing node-2"]
        self.assertEqual(self.first_words(), expected)

    def test_failures_and_serving_instances_both_stay_in_view(self) -> None:
        instances = [instance("db", number) | {"role": "active"} for number in range(10)]
        instances += [instance("db", 10) | {"role": "other_zone"}, instance("db", 11, "critical")]
        self.with_instances(instances)
        serving = [f"passing node-{number} gets clients" for number in range(4)]
        self.assertEqual(self.first_words()[1:], [*serving, "critical node-11"])
        instances[10:] = [instance("db", number, "critical") for number in range(10, 16)]
        expected = [*serving[:2], *(f"critical node-{number}" for number in range(10, 13))]
        until("six failures leave two rows", lambda: self.first_words()[1:] == expected)


if __name__ == "__main__":
    unittest.main(verbosity=2)
