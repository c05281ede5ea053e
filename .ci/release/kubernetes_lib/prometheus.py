"""Runs a Prometheus on the PodMonitors and rules of a namespace, as the Operator would."""

from __future__ import annotations

import json
import re
import urllib.parse

from kubernetes_lib.cluster import fetch
from kubernetes_lib.namespace import Namespace
from lib.cargo import Json

API = "apis/monitoring.coreos.com/v1"
META = "__meta_kubernetes_"


def label(name: str) -> str:
    return META + "pod_label_" + re.sub(r"\W", "_", name)


def scrape_config(namespace: Namespace, monitor: Json) -> Json:
    """Knows only the fields that the chart and the manual use."""
    spec = monitor["spec"]
    (endpoint,) = spec["podMetricsEndpoints"]
    assert set(spec) == {"jobLabel", "selector", "podMetricsEndpoints"}, spec
    assert set(endpoint) <= {"port", "interval", "relabelings"}, endpoint
    kept = {label(key): it for key, it in spec["selector"]["matchLabels"].items()}
    kept[META + "pod_container_port_name"] = endpoint["port"]
    copied = {
        "namespace": META + "namespace",
        "container": META + "pod_container_name",
        "pod": META + "pod_name",
        "job": label(spec["jobLabel"]),
    }
    rules = [{"source_labels": [META + "pod_phase"], "regex": "Failed|Succeeded", "action": "drop"}]
    rules += [{"source_labels": [key], "regex": it, "action": "keep"} for key, it in kept.items()]
    rules += [{"source_labels": [it], "target_label": key} for key, it in copied.items()]
    for rule in endpoint.get("relabelings", []):
        rules.append({key.replace("sourceLabels", "source_labels"): it for key, it in rule.items()})
    discovery = {
        "role": "pod",
        "kubeconfig_file": str(namespace.folder / "kubeconfig"),
        "namespaces": {"names": [namespace.name]},
    }
    return {
        "job_name": f"podMonitor/{namespace.name}/{monitor['metadata']['name']}/0",
        "scrape_interval": endpoint["interval"],
        "kubernetes_sd_configs": [discovery],
        "relabel_configs": rules,
    }


class Prometheus:
    def __init__(self, namespace: Namespace, port: int) -> None:
        self.address = f"127.0.0.1:{port}"
        folder = namespace.folder
        (rules,) = namespace.objects("prometheusrules", API)
        jobs = [scrape_config(namespace, it) for it in namespace.objects("podmonitors", API)]
        config = {"rule_files": ["rules.json"], "scrape_configs": jobs}
        (folder / "rules.json").write_text(json.dumps(rules["spec"]))
        (folder / "prometheus.json").write_text(json.dumps(config))
        command = (
            "prometheus",
            f"--config.file={folder / 'prometheus.json'}",
            f"--storage.tsdb.path={folder / 'samples'}",
            f"--web.listen-address={self.address}",
        )
        namespace.cluster.start(f"prometheus-{namespace.name}", command)

    def series(self, query: str) -> list[Json]:
        """Returns the labels of each series of the result."""
        answer = fetch(f"http://{self.address}/api/v1/query?query={urllib.parse.quote(query)}")
        return [it["metric"] for it in json.loads(answer)["data"]["result"]]

    def firing(self, job: str) -> set[str]:
        return {it["alertname"] for it in self.series(f'ALERTS{{alertstate="firing",job="{job}"}}')}
