"""Vault registers itself, and is found as `active` only while it is unsealed."""

from __future__ import annotations

import signal
from typing import Any

from applications_lib.site import OPERATOR_TOKEN, TOKEN, Site
from lab import http_client, wait

ADDRESS = "127.0.0.1:8200"
CONFIGURATION = f"""
api_addr      = "http://{ADDRESS}"
cluster_addr  = "https://127.0.0.1:8201"
disable_mlock = true
storage "raft" {{
  path                   = "."
  performance_multiplier = 1
}}
listener "tcp" {{
  address     = "{ADDRESS}"
  tls_disable = true
}}
service_registration "consul" {{
  address = "127.0.0.1:8500"
  token   = "{TOKEN}"
}}
"""


def put(path: str, **body: object) -> Any:
    return http_client.request(ADDRESS, f"/v1/sys/{path}", "PUT", body).json()


def try_vault(site: Site) -> None:
    def is_sealed() -> bool:
        # Only a client with all rights gets the output.
        checks = site.get("agent/checks", OPERATOR_TOKEN).values()
        return [(it["Status"], it["Output"]) for it in checks] == [("critical", "Vault Sealed")]

    (site.lab.folder / "vault.hcl").write_text(CONFIGURATION)
    process = site.lab.start("vault", ["vault", "server", "-config=vault.hcl"])
    wait("the sealed Vault is critical", is_sealed)
    secrets = put("init", secret_shares=1, secret_threshold=1)
    put("unseal", key=secrets["keys"][0])
    wait("Vault is active", lambda: site.get("health/service/vault?passing&tag=active"))
    headers = {"X-Vault-Token": secrets["root_token"]}
    http_client.request(ADDRESS, "/v1/sys/seal", "PUT", headers=headers)
    wait("Vault is critical again", is_sealed)
    process.end(signal.SIGTERM)
    wait("Vault has deregistered", lambda: not site.get("agent/services"))
