"""The steps with an older chart, a parent chart, and the settings of other people's clusters."""

from __future__ import annotations

import json
from functools import partial

from kubernetes_lib.installations import credentials, info
from kubernetes_lib.namespace import Namespace, Pod, until
from lib.cargo import ROOT
from lib.releases import LAST

ROLLOUT = "kubectl rollout status statefulset/swim"
PARENT = """\
apiVersion: v2
name: shop
version: 1.0.0
dependencies: [{name: swim, version: "*", condition: swim.enabled}]
"""


def has_no_problem(namespace: Namespace, pod: Pod) -> bool:
    return not info(namespace, pod, "problems")


def older_chart(namespace: Namespace) -> None:
    """The last chart upgrades with its values, and rolls back. No upgrade makes a key."""
    archive = f"git -C '{ROOT}' archive {LAST.commit}:deploy/helm"
    namespace.run(f"{archive} | tar -x && helm install swim ./swim --set replicas=2")
    namespace.until_formed(2)
    first = credentials(namespace)
    upgrade = "helm upgrade swim deploy/helm/swim --reuse-values"
    for command, is_old in ((upgrade, False), ("helm rollback swim 1", True)):
        namespace.run(f"{command} && {ROLLOUT}")
        for pod in namespace.until_formed(2):
            assert (info(namespace, pod, "version") == LAST.version) == is_old
    assert credentials(namespace) == first, "Helm has replaced a Secret"

    # The old values are given again, and the full name of the seed does not exist.
    upgrade = "helm upgrade swim deploy/helm/swim --set replicas=2,clusterDomain=other.example"
    namespace.run(f"{upgrade} && {ROLLOUT}")
    for pod in namespace.until_formed(2):
        until("the agent shows no problem", partial(has_no_problem, namespace, pod))
    assert credentials(namespace) == first, "Helm has replaced a Secret"
    namespace.run(f"kubectl delete secret swim-keyring swim-token && {upgrade}")
    assert not {"swim-keyring", "swim-token"} & set(namespace.run("kubectl get secrets").split())


def dependency(namespace: Namespace) -> None:
    """A release adds the chart, with its own IDs, domain and flags. A crash blocks no drain."""
    namespace.run("mkdir -p shop/charts && cp -r deploy/helm/swim shop/charts")
    (namespace.folder / "shop/Chart.yaml").write_text(PARENT)
    namespace.run("helm install swim ./shop --set swim.enabled=false")
    values = {
        "enabled": True,
        "replicas": 1,
        # The full name of the seed does not exist then.
        "clusterDomain": "other.example",
        "podSecurityContext": {"runAsUser": 1000650000, "runAsGroup": None, "fsGroup": 1000650000},
        "extraArgs": ["--kv-total-limit=20MiB", "--failed-retention=1h", "--log-format=text"],
    }
    upgrade = "helm upgrade swim ./shop --values -"
    namespace.run(upgrade, json.dumps({"swim": values}))
    (pod,) = namespace.until_formed(1)
    assert pod.metrics()["swim_services_stale"] == 0

    crashing = values | {"replicas": 3, "extraArgs": ["--no-such-flag"]}
    namespace.run(upgrade, json.dumps({"swim": crashing}))
    until("two pods crash", lambda: sum(it.restarts > 0 for it in namespace.pods()) >= 2)
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "swim-2"}}
    path = f"/api/v1/namespaces/{namespace.name}/pods/swim-2/eviction"
    namespace.run(f"kubectl create --raw {path} -f -", json.dumps(eviction))


def low_ndots(namespace: Namespace) -> None:
    """Pods whose resolver appends no search domain find their seed."""
    namespace.run("helm install swim deploy/helm/swim --set replicas=0")
    # Unlike musl, glibc would try the search domains last, so the pods get none.
    resolver = {"nameservers": [namespace.cluster.addresses.dns]}
    template = {"spec": {"dnsPolicy": "None", "dnsConfig": resolver}}
    for size in (1, 2):
        patch = json.dumps({"spec": {"replicas": size, "template": template}})
        namespace.run("kubectl patch statefulset/swim --patch-file /dev/stdin", patch)
        namespace.until_formed(size)
