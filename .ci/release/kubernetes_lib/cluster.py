"""A handle on the running cluster: its files, its API, and commands against it."""

from __future__ import annotations

import json
import os
import ssl
import subprocess
import urllib.request
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from kubernetes_lib.network import Addresses, with_port
from lab import Failure, Process
from lib.cargo import Json

# Seconds for a command or a condition. All steps share the processors with four hosts.
LIMIT = 420.0


def fetch(url: str, token: str = "", context: ssl.SSLContext | None = None) -> str:
    """Raises `OSError` unless the answer is a success."""
    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    request = urllib.request.Request(url, headers=headers)
    with urllib.request.build_opener(*handlers).open(request, timeout=20) as answer:
        return str(answer.read().decode())


@dataclass(frozen=True)
class Cluster:
    folder: Path
    addresses: Addresses

    @property
    def server(self) -> str:
        return f"https://{with_port(self.addresses.host(0), 6443)}"

    @property
    def token(self) -> str:
        return (self.folder / "tokens").read_text().split(",")[0]

    def get(self, path: str) -> Json:
        """Reads from the API server, at far less cost than kubectl."""
        context = ssl.create_default_context(cafile=self.folder / "cert.pem")
        return dict(json.loads(fetch(self.server + path, self.token, context)))

    def write_kubeconfig(self, folder: Path, namespace: str) -> None:
        server = {"server": self.server, "certificate-authority": str(self.folder / "cert.pem")}
        context = {"cluster": "it", "user": "it", "namespace": namespace}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "it",
            "contexts": [{"name": "it", "context": context}],
            "clusters": [{"name": "it", "cluster": server}],
            "users": [{"name": "it", "user": {"token": self.token}}],
        }
        (folder / "kubeconfig").touch(0o600)
        (folder / "kubeconfig").write_text(json.dumps(config))

    def environment(self, folder: Path) -> dict[str, str]:
        """Selects the kubeconfig of a folder, and none of the caller's settings."""
        return {
            "PATH": f"{self.folder / 'bin'}:{os.environ['PATH']}",
            "HOME": str(self.folder),
            "KUBECONFIG": str(folder / "kubeconfig"),
        }

    def run(self, script: str, text: str = "", folder: Path | None = None) -> str:
        """Runs a script with `text` as its input, and returns its output."""
        folder = folder or self.folder
        done = subprocess.run(
            ["timeout", f"{LIMIT}", "bash", "-euo", "pipefail", "-c", script],
            cwd=folder,
            env=self.environment(folder),
            input=text,
            capture_output=True,
            text=True,
        )
        if done.returncode:
            raise Failure(f"exit code {done.returncode}:\n{script}\n{done.stdout}{done.stderr}")
        return done.stdout

    def start(self, name: str, command: Sequence[str | Path]) -> Process:
        """Starts a program in the cluster's folder. It ends with the sandbox at the latest."""
        variables = [f"{key}={it}" for key, it in self.environment(self.folder).items()]
        return Process(["env", "-i", *variables, *command], self.folder / f"{name}.log")
