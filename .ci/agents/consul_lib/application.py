"""An application with py-consul. It registers with a TTL check, and prints the healthy instances.

Its only setting is CONSUL_HTTP_ADDR.
"""

from __future__ import annotations

import threading
import time

import consul  # type: ignore[import-not-found]


def register(client: consul.Consul, instance: str) -> None:
    check = consul.Check.ttl("60s") | {"DeregisterCriticalServiceAfter": "10m"}
    assert client.agent.service.register("Shop_API", instance, "localhost", 80, check=check)


def report(instance: str) -> None:
    client = consul.Consul()
    while True:
        try:
            client.agent.check.ttl_pass(f"service:{instance}", "fine")
        except consul.ConsulException:
            register(client, instance)
        time.sleep(0.2)


def main() -> None:
    client = consul.Consul()
    assert client.status.leader()
    instance = f"python-{client.agent.self()['Config']['NodeName']}"
    register(client, instance)
    assert instance in client.agent.services() and "Shop_API" in client.catalog.services()[1]
    threading.Thread(target=report, args=(instance,), daemon=True).start()
    index = None
    while True:
        index, found = client.health.service("Shop_API", passing=True, index=index, wait="30s")
        print("sees", *sorted(it["Service"]["ID"] for it in found), flush=True)


if __name__ == "__main__":
    main()
