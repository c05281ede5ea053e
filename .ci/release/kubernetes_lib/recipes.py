"""The steps for applications: a sidecar with CoreDNS, and the embedded library."""

from __future__ import annotations

import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from kubernetes_lib.namespace import Namespace, Pod, until
from kubernetes_lib.network import Addresses

SHOP = "app=shop"
SHOP_PORT = 8080


def resolve_web(addresses: Addresses) -> set[str]:
    """Asks CoreDNS. Returns nothing if the answer is late."""
    kind = "AAAA" if addresses.is_ipv6 else "A"
    command = ["dig", "+short", "+tries=1", "+timeout=2", f"@{addresses.dns}", "web.service.swim"]
    done = subprocess.run([*command, kind], capture_output=True, text=True)
    return set() if done.returncode else set(done.stdout.split())


def is_serving(address: str) -> bool:
    try:
        socket.create_connection((address, 8080), timeout=10).close()
    except OSError:
        return False
    return True


def sidecar(namespace: Namespace) -> None:
    """CoreDNS resolves the instances of sidecars, and gives no stopped one during a rollout."""
    addresses = namespace.cluster.addresses

    def has_current_pods() -> bool:
        return resolve_web(addresses) == {it.address for it in namespace.pods("app=web")}

    namespace.install_chart("clientService.enabled=true")
    namespace.follow("kubectl apply -f deploy/examples/sidecar.yaml")
    namespace.follow("forward . %s")
    until("DNS has all instances", has_current_pods)
    old = resolve_web(addresses)
    until("a pod resolves them", lambda: min(old) in namespace.follow("nslookup"))

    namespace.run("kubectl rollout restart deployment/web")
    # The applications stop some time after the rollout has ended.
    script = (
        "kubectl rollout status deployment/web\n"
        "until [ $(kubectl get pods -l app=web -o name | wc -l) = 3 ]; do sleep 2; done"
    )
    seen: set[str] = set()
    with ThreadPoolExecutor() as pool:
        rollout = pool.submit(namespace.run, script)
        while not rollout.done():
            answer = resolve_web(addresses)
            stopped = [it for it in answer if not is_serving(it)]
            assert not stopped, f"DNS has answered with the stopped instances {stopped}"
            seen |= answer
            time.sleep(0.1)
        rollout.result()
    assert seen > old, f"the answers during the rollout had only {seen}"
    until("DNS has the new instances", has_current_pods)


def start_shop(namespace: Namespace) -> tuple[Pod, ...]:
    namespace.follow("kubectl apply -f deploy/examples/embedded.yaml")
    return namespace.until_formed(3, SHOP, SHOP_PORT)


def embedded(namespace: Namespace) -> None:
    """The example forms a cluster, its pods leave in a rollout, and a blocked one stays unready."""
    start_shop(namespace)
    namespace.run("kubectl rollout restart deployment/shop")
    namespace.run("kubectl rollout status deployment/shop")
    pods = namespace.until_formed(3, SHOP, SHOP_PORT)
    assert any(it.metrics(SHOP_PORT)['swim_members{state="left"}'] for it in pods)

    namespace.block_new_pods()
    namespace.run("kubectl rollout restart deployment/shop")

    def started_alone() -> list[Pod]:
        new = [it for it in namespace.pods(SHOP) if it.uid not in {it.uid for it in pods}]
        return [it for it in new if it.address and it.metrics(SHOP_PORT)["swim_ready"]]

    (pod,) = until("a new pod starts a cluster of one", started_alone)
    assert pod.status("/readyz", port=SHOP_PORT) == 503
