"""Configures and starts the nodes, each with containerd, a kubelet and kube-proxy."""

from __future__ import annotations

import json
import os
import resource
import shutil
import signal
from pathlib import Path

from kubernetes_lib import cgroups
from kubernetes_lib.cluster import Cluster
from kubernetes_lib.images import PAUSE
from kubernetes_lib.network import NODES, ip
from lib.cargo import TARGET, Json

HERE = Path(__file__).parent
PLUGINS = TARGET / "tools/kubernetes/debian/usr/lib/cni"
# This node has a taint, so that one step can switch it off while the others run.
SPARE = "node3"
CONTAINERD = """
version = 2
disabled_plugins = [
  "io.containerd.internal.v1.opt",
  "io.containerd.snapshotter.v1.aufs",
  "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper",
  "io.containerd.snapshotter.v1.zfs",
]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
disable_apparmor = true
cni.bin_dir = "{plugins}"
cni.conf_dir = "{folder}"
"""


def pod_network(cluster: Cluster, node: int) -> Json:
    bridge = {
        "type": "bridge",
        "isDefaultGateway": True,
        "hairpinMode": True,
        "ipam": {"type": "host-local", "subnet": cluster.addresses.pods(node)},
    }
    firewall = {"type": "block-gossip", "blocked": str(cluster.folder / "blocked")}
    return {"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge, firewall]}


def kubelet(cluster: Cluster, name: str) -> Json:
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "clusterDNS": [cluster.addresses.dns],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "registerWithTaints": [{"key": "spare", "effect": "NoSchedule"}] if name == SPARE else [],
        "volumePluginDir": str(cluster.folder / "flex"),
        # The kubelet must not change the machine, or react to its memory and disk.
        "protectKernelDefaults": True,
        "oomScoreAdj": 0,
        "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
        "evictionHard": {"memory.available": "0%"},
        "imageGCHighThresholdPercent": 100,
        "localStorageCapacityIsolation": False,
    }


def proxy(cluster: Cluster) -> Json:
    return {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "clientConnection": {"kubeconfig": str(cluster.folder / "kubeconfig")},
        "clusterCIDR": cluster.addresses.all_pods,
        # With zeros, kube-proxy leaves the settings of the machine as they are.
        "oomScoreAdj": 0,
        "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
    }


def start_one(cluster: Cluster, node: int) -> None:
    name = f"node{node}"
    folder = cluster.folder / name
    folder.mkdir()
    files = {
        "address": cluster.addresses.host(node),
        "containerd.toml": CONTAINERD.format(
            pause=PAUSE, plugins=cluster.folder / "cni", folder=folder
        ),
        "pods.conflist": json.dumps(pod_network(cluster, node)),
        # JSON is valid YAML. containerd would take a file *.json for a pod network.
        "kubelet.yaml": json.dumps(kubelet(cluster, name)),
        "proxy.yaml": json.dumps(proxy(cluster)),
    }
    for file, text in files.items():
        (folder / file).write_text(text)

    # A new cgroup namespace has its root where the process is. So the process moves first.
    own = cgroups.own()
    children = [it / name for it in own.values()]
    move = "".join(f"mkdir '{it}'; echo 0 > '{it}/cgroup.procs'; " for it in children)
    command = (
        *("sh", "-ec", move + 'exec "$@"', "sh"),
        *("nsenter", f"--net=/run/netns/{name}"),
        *("unshare", "--mount", "--uts", "--ipc", "--cgroup", "--pid"),
        *("--fork", "--kill-child", "--mount-proc"),
        *(str(HERE / "boot-node"), name, str(folder), *own),
    )
    (folder / "pid").write_text(str(cluster.start(name, command).pid))


def start(cluster: Cluster) -> None:
    (cluster.folder / "blocked").mkdir()
    (cluster.folder / "cni").mkdir()
    for plugin in ("bridge", "host-local", "loopback"):
        shutil.copy(PLUGINS / plugin, cluster.folder / "cni")
    shutil.copy(HERE / "block-gossip", cluster.folder / "cni")
    for node in NODES:
        start_one(cluster, node)


def switch_off_spare(cluster: Cluster) -> None:
    """Cuts the link first, so that no member sees a connection close."""
    ip(f"link set {SPARE} down")
    os.kill(int((cluster.folder / SPARE / "pid").read_text()), signal.SIGKILL)
