"""Steps for the keyring, tokens and certificates under the unit."""

from __future__ import annotations

import time

from host_lib.guest import ADDRESS
from host_lib.site import JOIN, PROFILE, Site
from lab import wait
from lib.manual import block, replaced


def keyring(site: Site) -> None:
    """The agent reads and rewrites a keyring that `swim init` wrote after its first start."""
    site.need_agent()
    site.guest.run("systemctl stop swim; rm /var/lib/swim/keyring")
    site.invited(block("tasks/deployment", JOIN))
    site.wait_for_join()
    key = site.lab.folder / "new.key"
    site.lab.swim("keygen", "--out", key)
    install = ("keys", "install", f"--key-file={key}")
    wait("all have the new key", lambda: "[3/3]" in site.peer.run(*install).stdout, step=1)
    stored = site.guest.run("cat /var/lib/swim/keyring")
    assert key.read_text().split()[-1] in stored, "the keyring lacks the new key"


def tokens(site: Site) -> None:
    """Tokens are set up and replaced."""
    guest = site.guest
    site.need_agent()
    site.follow("tasks/access", "groupadd")
    guest.variables["SWIM_TOKEN_FILE"] = "/etc/swim/operator.token"
    guest.fails("swim leave --token-file /etc/swim/dashboard.token", "needs the token")
    guest.run("umask 077; cp /etc/swim/application.token old.token")
    guest.run("umask 077; openssl rand -hex 32 > new.token")
    site.follow("tasks/access", "grep . new.token")
    guest.run("swim members --token-file old.token; swim members --token-file new.token")
    site.follow("tasks/access", "[ -s new.token ]")
    guest.fails("swim members --token-file old.token", "wrong token")


def certificates(site: Site) -> None:
    """A host that was emptied as for a clone forms a cluster with certificates."""
    guest, page = site.guest, "tasks/certificates"
    site.need_agent()
    site.follow("tasks/deployment", "-mindepth 1 -delete")
    site.lab.quic_flags("web-1")
    flags = site.lab.quic_flags("web-2")
    # By the guest's late clock, the certificates may not be valid yet.
    guest.run(f"date --set @{time.time()}")
    for name in "ca.pem", "web-1.pem", "web-1.key":
        guest.write(name, (site.lab.folder / name).read_bytes(), 0o600)
    site.follow(page, "groupadd")
    site.follow(page, "mktemp -d /etc/swim/tls")
    guest.write("/etc/swim/conf.d/tls.toml", block(page, 'tls_ca = "/etc/swim/tls'))
    guest.run("cp /etc/swim/swim.toml .; sed -i /^keyring_file/d /etc/swim/swim.toml")
    guest.run("swim check-config /etc/swim/swim.toml /etc/swim/conf.d && systemctl restart swim")
    flags += ["--cluster=production", f"--profile={PROFILE}", f"--join={ADDRESS}"]
    peer = site.lab.agent("web-2", *flags, host=site.network.host("10.9.0.3")).start()
    wait("web-2 lists web-1", lambda: peer.states().get("web-1") == "alive", 300, step=1)

    site.follow("tasks/deployment", "-mindepth 1 -delete")
    peer.end()
    guest.run("rm /etc/swim/conf.d/tls.toml; cp swim.toml /etc/swim")
    site.invited(replaced(block("tasks/deployment", JOIN), " --now", ""))
