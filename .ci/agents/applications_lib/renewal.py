"""The manual's script renews a certificate from Vault, and changes nothing if a step fails."""

from __future__ import annotations

import os
import shutil
import stat
import subprocess
from pathlib import Path

from applications_lib.site import Site
from lab import wait
from lib.manual import block

VAULT = {"VAULT_ADDR": "http://127.0.0.1:8200", "VAULT_TOKEN": "trial", "VAULT_MAX_RETRIES": "0"}
ROOT = """
vault secrets enable pki
vault write -field=certificate root/root/generate/internal common_name=root key_type=ec ttl=700h \
  > ca.pem
"""
# The bundle also adds the root to `pki`, as an issuer without a key.
NEW_ISSUER = """
vault write -field=csr pki/intermediate/generate/internal common_name={} key_type=ec |
  vault write -field=certificate root/root/sign-intermediate csr=- ttl=500h format=pem_bundle |
  vault write -format=json pki/intermediate/set-signed certificate=- |
  jq -j '.data.imported_issuers[0]' | vault write pki/config/issuers default=-
"""
CHECK = "swim tls check --tls-ca ca.pem --tls-crl revoked.pem --tls-cert {0}.pem --tls-key {0}.key"


def files(folder: Path) -> dict[str, tuple[int, bytes]]:
    """Returns the mode and the contents of each file."""
    return {it.name: (stat.S_IMODE(it.stat().st_mode), it.read_bytes()) for it in folder.iterdir()}


def try_renewal(site: Site) -> None:
    folder, programs = site.lab.folder / "member", site.lab.folder / "bin"
    folder.mkdir()
    programs.mkdir()
    (programs / "swim").symlink_to(site.lab.program)
    env = os.environ | VAULT | {"PATH": f"{programs}:{os.environ['PATH']}"}
    renewal = block("tasks/certificates", "pki/issue/")

    def shell(commands: str) -> subprocess.CompletedProcess[str]:
        command = ["sh", "-c", commands]
        return subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True)

    def run(commands: str) -> None:
        done = shell(commands)
        assert done.returncode == 0, done.stderr

    def expect_no_change(cause: str) -> None:
        before = files(folder)
        assert shell(renewal).returncode != 0, f"the script hides {cause}"
        assert files(folder) == before, f"{cause} has changed the files"

    server = ["vault", "server", "-dev", "-dev-root-token-id=trial", "-dev-no-store-token"]
    site.lab.start("vault", server)
    wait("Vault is up", lambda: shell("vault secrets enable -path=root pki").returncode == 0)
    run(ROOT + NEW_ISSUER.format("first") + block("tasks/certificates", "pki/roles/"))
    run(renewal)
    assert files(folder)["web-1.key"][0] == 0o600

    # A certificate of the former issuer is revoked.
    run("cp -p web-1.pem old.pem && cp -p web-1.key old.key && chmod 640 web-1.key")
    run(NEW_ISSUER.format("second") + "vault write pki/revoke certificate=@old.pem")
    run(renewal)
    run(CHECK.format("web-1"))
    assert "revoked" in shell(CHECK.format("old")).stderr
    assert files(folder)["web-1.key"][0] == 0o640

    failures = [("vault", "list*"), ("vault", "read*"), ("jq", "*private_key*"), ("jq", "*keys*")]
    for tool, arguments in failures:
        failing = programs / tool
        real = shutil.which(tool)
        failing.write_text(f'#!/bin/sh\ncase "$*" in {arguments}) exit 1; esac\nexec {real} "$@"\n')
        failing.chmod(0o755)
        expect_no_change(f"a failure of `{tool} {arguments}`")
        failing.unlink()
    run("vault operator seal")
    expect_no_change("a sealed Vault")
