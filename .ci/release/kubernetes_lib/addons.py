"""Gives the cluster DNS, volumes, and the kinds of objects of the Prometheus Operator."""

from __future__ import annotations

import json
from pathlib import Path
from string import Template

from kubernetes_lib.cluster import Cluster
from lib.cargo import Json

COREDNS = "localhost/coredns:1"
# A volume serves only one claim, also after that claim's deletion.
VOLUMES = 40


def volume(cluster: Cluster, number: int) -> Json:
    """All nodes share the folder, so the volume can move like one of a cloud."""
    path = cluster.folder / "volumes" / str(number)
    path.mkdir(parents=True)
    any_node = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": f"volume-{number}"},
        "spec": {
            "capacity": {"storage": "10Gi"},
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "local",
            "local": {"path": str(path)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [any_node]}},
        },
    }


def operator_kind(kind: str) -> Json:
    """The API server only stores such objects. prometheus.py reads them."""
    plural, group = f"{kind.lower()}s", "monitoring.coreos.com"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def install(cluster: Cluster) -> None:
    objects = [volume(cluster, number) for number in range(VOLUMES)]
    objects += [operator_kind("PodMonitor"), operator_kind("PrometheusRule")]
    cluster.run("kubectl create -f -", "\n".join(map(json.dumps, objects)))
    template = Template(Path(__file__).with_suffix(".yaml").read_text())
    cluster.run("kubectl create -f -", template.substitute(dns=cluster.addresses.dns))
    cluster.run("kubectl -n kube-system rollout status deployment/coredns")
    cluster.run("kubectl wait --for condition=Ready --timeout 5m node/node{1,2,3}")
