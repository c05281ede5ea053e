"""The steps with a blocked port and a lost node, and the alerts that they raise."""

from __future__ import annotations

import json

from kubernetes_lib import nodes
from kubernetes_lib.namespace import Namespace, until
from kubernetes_lib.prometheus import Prometheus
from kubernetes_lib.recipes import SHOP, SHOP_PORT, start_shop

MONITORING = "podMonitor.enabled=true,alerts.enabled=true"


def blocked_port(namespace: Namespace) -> None:
    """A rollout stops if its pods reach nobody. The last survivor serves, and alerts fire."""
    namespace.install_chart()
    namespace.follow(MONITORING)
    old = namespace.until_formed(3)
    prometheus = Prometheus(namespace, 9091)
    namespace.block_new_pods()
    namespace.run("kubectl rollout restart statefulset/swim")
    reason = "kubectl exec swim-2 -- swim ready 2>&1 || true"
    until("swim-2 waits for silent seeds", lambda: "silent" in namespace.run(reason))
    assert [it.uid for it in namespace.pods()[:2]] == [it.uid for it in old[:2]]

    namespace.run("kubectl delete pod swim-1")
    expected = {"SwimNotReady", "SwimClusterSplit"}
    until(f"{expected} fire", lambda: expected <= prometheus.firing("swim"))
    pods = namespace.pods()
    assert [it.is_ready for it in pods] == [True, False, False], pods
    assert pods[0] == old[0], "the rollout has replaced the last survivor"
    # The rules group and name agents by these labels.
    for labels in prometheus.series("swim_ready"):
        assert (labels["job"], labels["namespace"]) == ("swim", namespace.name), labels
        assert labels["pod"] in {it.name for it in pods}, labels


def lost_node(namespace: Namespace) -> None:
    """The pods of a lost node raise alerts, which end within minutes of their replacement."""
    tolerations = json.dumps([{"key": "spare", "operator": "Exists", "effect": "NoSchedule"}])
    annotation = f"scheduler.alpha.kubernetes.io/defaultTolerations={tolerations}"
    namespace.run(f"kubectl annotate namespace {namespace.name} '{annotation}'")
    namespace.run(f"helm install swim deploy/helm/swim --set {MONITORING}")
    for pods in (start_shop(namespace), namespace.until_formed(3)):
        assert nodes.SPARE in {it.node for it in pods}, f"no pod runs on the spare node: {pods}"
    namespace.run("kubectl apply -f deploy/examples/embedded-monitor.yaml")
    prometheus = Prometheus(namespace, 9092)
    until("Prometheus scrapes all pods", lambda: len(prometheus.series("up == 1")) == 6)

    nodes.switch_off_spare(namespace.cluster)
    raised = {"SwimMemberDead", "SwimAgentDown"}
    until(f"{raised} fire for the agents", lambda: raised <= prometheus.firing("swim"))
    until("the shop raises an alert", lambda: "SwimMemberDead" in prometheus.firing("shop"))
    until("the shop is complete", lambda: sum(it.is_ready for it in namespace.pods(SHOP)) == 3)
    namespace.until_formed(3, SHOP, SHOP_PORT)
    until("the shop's alerts end", lambda: not raised & prometheus.firing("shop"))

    namespace.run(f"kubectl delete node {nodes.SPARE}")
    namespace.until_formed(3)
    until("the agents' alerts end", lambda: not raised & prometheus.firing("swim"))
