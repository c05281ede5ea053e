"""Starts etcd, the API server, the controllers and the scheduler."""

from __future__ import annotations

import secrets

from kubernetes_lib.cluster import LIMIT, Cluster
from lab import wait


def write_credentials(cluster: Cluster) -> None:
    """One certificate serves as the authority, for the server, and for service accounts."""
    names = f"IP:{cluster.addresses.host(0)},IP:{cluster.addresses.service(1)}"
    (cluster.folder / "tokens").write_text(f"{secrets.token_hex()},admin,admin,system:masters\n")
    cluster.write_kubeconfig(cluster.folder, "default")
    cluster.run(
        "openssl req -x509 -nodes -newkey rsa:2048 -keyout key.pem -out cert.pem"
        f" -subj /CN=kubernetes -addext subjectAltName={names}"
    )


def start(cluster: Cluster) -> None:
    write_credentials(cluster)
    # A slow disk would stall etcd.
    cluster.run("mkdir etcd && mount -t tmpfs -o mode=700 none etcd")
    cluster.start("etcd", ["etcd", "--data-dir=etcd"])
    server = (
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--advertise-address={cluster.addresses.host(0)}",
        f"--service-cluster-ip-range={cluster.addresses.services}",
        "--cert-dir=certificates",
        "--tls-cert-file=cert.pem",
        "--tls-private-key-file=key.pem",
        "--token-auth-file=tokens",
        "--service-account-issuer=kubernetes",
        "--service-account-key-file=cert.pem",
        "--service-account-signing-key-file=key.pem",
        "--kubelet-preferred-address-types=InternalIP",
        # Lets one namespace use the spare node.
        "--enable-admission-plugins=PodTolerationRestriction",
        # By default, the pods of a lost node are replaced after five minutes.
        "--default-unreachable-toleration-seconds=5",
    )
    cluster.start("apiserver", server)
    path = "/api/v1/namespaces/default/services/kubernetes"
    wait("the API server answers", lambda: cluster.get(path), LIMIT, 0.5, (OSError,))

    common = ("--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0")
    controllers = (
        "kube-controller-manager",
        "--root-ca-file=cert.pem",
        "--service-account-private-key-file=key.pem",
        "--flex-volume-plugin-dir=flex",
    )
    cluster.start("controllers", [*controllers, *common])
    cluster.start("scheduler", ["kube-scheduler", *common])
