"""Steps that resolve services on a host which already has a global name server."""

from __future__ import annotations

import functools
import sys

from host_lib import upstream
from host_lib.site import DROP_INS, PEERS, Site

PAGE = "tasks/load-balancers"


@functools.cache
def need_forwarding(site: Site) -> None:
    """Follows the recipe for systemd-resolved, once."""
    site.need_agent()
    server = [sys.executable, "-m", upstream.__name__]
    site.lab.start("upstream", server, site.network.host(upstream.ADDRESS))
    settings = f"[Resolve]\nDNS={upstream.ADDRESS}\n"
    site.guest.write("/etc/systemd/resolved.conf.d/site.conf", settings)
    site.guest.run("systemctl restart systemd-resolved")
    site.save(PAGE, "/etc/swim/conf.d/dns.toml", "/etc/systemd/system/swim-dns.service")
    site.follow(PAGE, "enable --now swim-dns")
    site.guest.until("getent hosts web.service.swim", PEERS[0])


def resolved(site: Site) -> None:
    """systemd-resolved forwards only the domain swim, and a drop-in opens port 53."""
    guest = site.guest
    need_forwarding(site)
    guest.run("systemctl stop swim")
    guest.until(f"getent hosts {upstream.NAME}", upstream.ADDRESS)
    site.save(PAGE, f"{DROP_INS}/port-53.conf")
    guest.write("/etc/swim/conf.d/dns.toml", 'dns_listen = ["127.0.0.1:8600", "127.0.0.1:53"]\n')
    guest.run("systemctl daemon-reload; systemctl start swim")
    guest.until("busybox nslookup web.service.swim 127.0.0.1", PEERS[0])
    guest.until("getent hosts web.service.swim", PEERS[0])
    guest.run(f"rm {DROP_INS}/port-53.conf")
    site.save(PAGE, "/etc/swim/conf.d/dns.toml")


def containers(site: Site) -> None:
    """A container resolves services and other names."""
    guest = site.guest
    need_forwarding(site)
    # The guest reaches no registry.
    guest.run("install -D /usr/bin/busybox image/bin/nslookup")
    guest.run("tar -cC image . | docker import - busybox")
    site.save(PAGE, "/etc/systemd/resolved.conf.d/docker.conf")
    answer = site.follow(PAGE, "docker run")
    assert all(it in answer for it in PEERS), f"the container gets: {answer}"
    guest.until(f"docker run --rm --dns 172.17.0.1 busybox nslookup {upstream.NAME}", "Name:")
