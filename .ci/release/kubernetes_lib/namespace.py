"""A Kubernetes namespace in which one step follows the manual."""

from __future__ import annotations

import base64
import json
import urllib.error
from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

from kubernetes_lib.cluster import LIMIT, Cluster, fetch
from kubernetes_lib.network import with_port
from lab import Failure, wait
from lib.cargo import ROOT, Json
from lib.manual import block

PAGE = "tasks/kubernetes"
AGENTS = "app.kubernetes.io/name=swim"

T = TypeVar("T")


def until(what: str, condition: Callable[[], T | None], limit: float = LIMIT) -> T:
    """Waits for a condition. A request or command that fails counts as "not yet"."""
    return wait(what, condition, limit, step=1.0, ignore=(OSError, Failure))


@dataclass(frozen=True)
class Pod:
    name: str
    uid: str
    node: str
    address: str
    is_ready: bool
    restarts: int

    @staticmethod
    def parse(pod: Json) -> Pod:
        status = pod["status"]
        conditions = {it["type"]: it["status"] for it in status.get("conditions", [])}
        return Pod(
            name=pod["metadata"]["name"],
            uid=pod["metadata"]["uid"],
            node=pod["spec"].get("nodeName", ""),
            address=status.get("podIP", ""),
            is_ready=conditions.get("Ready") == "True",
            restarts=sum(it["restartCount"] for it in status.get("containerStatuses", [])),
        )

    def get(self, path: str, token: str = "", port: int = 7373) -> str:
        return fetch(f"http://{with_port(self.address, port)}{path}", token)

    def status(self, path: str, token: str = "", port: int = 7373) -> int:
        try:
            self.get(path, token, port)
        except urllib.error.HTTPError as error:
            return error.code
        return 200

    def metrics(self, port: int = 7373) -> dict[str, float]:
        lines = self.get("/metrics", port=port).splitlines()
        samples = (it.rsplit(" ", 1) for it in lines if it.startswith("swim_"))
        return {name: float(value) for name, value in samples}


class Namespace:
    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.name = name
        self.folder = cluster.folder / "namespaces" / name
        self.folder.mkdir(parents=True)
        (self.folder / "deploy").symlink_to(ROOT / "deploy")
        cluster.write_kubeconfig(self.folder, name)
        metadata = {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}
        self.create({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})

    def run(self, script: str, text: str = "") -> str:
        return self.cluster.run(script, text, self.folder)

    def create(self, definition: Json) -> None:
        self.run("kubectl create -f -", json.dumps(definition))

    def follow(self, part: str) -> str:
        """Runs the block of the page that contains this text."""
        return self.run(block(PAGE, part))

    def install_chart(self, values: str = "") -> None:
        """Returns when the agents of the StatefulSet are ready."""
        self.run(f"helm install swim deploy/helm/swim --set '{values}'")
        self.run("kubectl rollout status statefulset/swim")

    def block_new_pods(self) -> None:
        """Closes the gossip port of each pod that starts from now on: see block-gossip."""
        (self.cluster.folder / "blocked" / self.name).touch()

    def objects(self, kind: str, api: str = "api/v1") -> tuple[Json, ...]:
        return tuple(self.cluster.get(f"/{api}/namespaces/{self.name}/{kind}")["items"])

    def pods(self, selector: str = AGENTS) -> tuple[Pod, ...]:
        """Returns the pods by name, without those that are terminating."""
        found = self.objects(f"pods?labelSelector={selector}")
        return tuple(Pod.parse(it) for it in found if "deletionTimestamp" not in it["metadata"])

    def secret(self, name: str, key: str) -> str:
        data = self.cluster.get(f"/api/v1/namespaces/{self.name}/secrets/{name}")["data"]
        return base64.b64decode(data[key]).decode().strip()

    def until_formed(self, size: int, selector: str = AGENTS, port: int = 7373) -> tuple[Pod, ...]:
        """Waits until so many pods are ready, and each lists them all and no dead member."""

        def formed() -> tuple[Pod, ...] | None:
            pods = self.pods(selector)
            if len(pods) != size or not all(it.is_ready for it in pods):
                return None
            for pod in pods:
                metrics = pod.metrics(port)
                alive, dead = (metrics[f'swim_members{{state="{it}"}}'] for it in ("alive", "dead"))
                missing = metrics.get("swim_members_missing", 0)
                if (alive, dead, missing) != (size, 0, 0):
                    raise Failure(
                        f"{pod.name}: {alive:g} alive, {dead:g} dead, {missing:g} missing"
                    )
            return pods

        return until(f"{size} pods form a cluster", formed)

    def describe(self) -> str:
        return self.run(
            "kubectl get pods -o wide; kubectl get events | tail -n 15\n"
            "for pod in $(kubectl get pods -o name); do\n"
            '  timeout 10 kubectl logs --all-containers --prefix --tail 8 "$pod" || true\n'
            "done"
        )
