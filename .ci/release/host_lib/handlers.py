"""Steps for checks and event handlers in the sandbox of the unit."""

from __future__ import annotations

import json
import shlex

from host_lib.site import DROP_INS, Site
from lib.manual import block

# Commands that a stricter sandbox would break.
ORDINARY = "uptime && free && pgrep -u messagebus && nice ionice -c 3 true"


def table(flag: str) -> str:
    """Returns the TOML for a value of --event-handler."""
    events, command = map(json.dumps, flag.split("=", 1))
    return f"[[event_handlers]]\nfilter = {events}\ncommand = {command}\n"


def handlers(site: Site) -> None:
    """The examples of checks and handlers work, and a handler cannot set a log priority."""
    guest = site.guest
    site.need_agent()
    site.save("tasks/deployment", "/etc/swim/conf.d/ssh.toml")
    flags = [it for it in shlex.split(block("events", "user:deploy=")) if "=" in it]
    flags.append(f"user:deploy={ORDINARY} && printf 'first\\n<0>ordinary %s\\n' commands >&2")
    guest.write("/etc/swim/conf.d/events.toml", "".join(map(table, flags)))
    guest.run("systemctl reload swim")
    site.wait_for_join()
    guest.until("swim services ssh", "passing")
    site.peer.swim("event", "deploy", "v42")
    guest.until("cat /var/lib/swim/deploys.log", "peer-1 deploys v42")
    guest.until("journalctl -u swim -o cat", "peer-1 deploys v42")
    guest.until("journalctl -u swim -o cat", "<0>ordinary commands")
    assert not guest.run("journalctl -u swim -p crit --quiet"), "a handler has set a priority"
    assert "0.7" in site.peer.swim("query", "load", "--timeout=60s"), "the query has no answer"
    guest.run("rm /etc/swim/conf.d/{ssh,events}.toml")


def proxy(site: Site) -> None:
    """A handler rewrites HAProxy's file and reloads it, and its user can do no more."""
    guest, page = site.guest, "tasks/load-balancers"
    site.need_agent()
    site.save(page, "/usr/local/bin/swim-haproxy", "/etc/swim/conf.d/haproxy.toml")
    site.save(page, f"{DROP_INS}/haproxy.conf", "/etc/polkit-1/rules.d/50-swim-haproxy.rules")
    site.follow(page, "EXTRAOPTS")
    requests = "curl -sS 'http://127.0.0.1:8000/?[1-4]'"
    guest.until(requests, "peer-1peer-2")
    site.peer.swim("maintenance", "on")
    guest.until(requests, "peer-2" * 4)
    site.peer.swim("maintenance", "off")
    guest.until(requests, "peer-1peer-2")

    as_agent = "setpriv --reuid=swim --regid=swim --init-groups"
    for command in "stop haproxy", "reload ssh":
        guest.fails(f"{as_agent} systemctl --no-ask-password {command}", "authentication")
    guest.fails(f"{as_agent} touch /etc/haproxy/haproxy.cfg", "Permission denied")
    guest.run("rm /etc/swim/conf.d/haproxy.toml; systemctl stop haproxy")
