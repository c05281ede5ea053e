"""A real Prometheus raises the shipped alerts for a killed agent, a cut-off one and a split.

Run by .ci/agents/clients in an empty network namespace: alerts.py SWIM
The configuration is that of the manual, and the rules keep their times. So this takes five minutes,
with one cluster for each fault.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from lab import Agent, Failure, Lab, http_client, wait
from lib.cargo import ROOT
from lib.manual import configuration, replaced

# The hosts that each fault takes from the first three, and the alerts that must fire.
FAULTS = {
    "kill": (1, {"SwimMemberDead", "SwimAgentDown"}),
    "cut": (1, {"SwimIsolated", "SwimMemberDead", "SwimViewsDiffer"}),
    "split": (2, {"SwimMemberDead", "SwimClusterSplit"}),
}
ALERT_LIMIT = 480
NOT_YET = (OSError, ValueError, Failure)


def start_agents(lab: Lab, ips: list[str]) -> list[Agent]:
    read_token = lab.secret_file("dashboard.token", "the-token-of-prometheus")
    token = lab.secret_file("operator.token", "the-token-of-the-operator")
    flags = (f"--join={ips[0]}", f"--http-read-token-file={read_token}")
    agents = [lab.agent_at(ip, f"n{number}", *flags) for number, ip in enumerate(ips, 1)]
    for agent in agents:
        agent.token_file = token
        agent.start(until="ready")
    return agents


def cut(table: str, one: list[str], other: list[str]) -> None:
    """Drops the gossip between two sets of hosts."""
    rules = "".join(
        f"ip saddr {{ {','.join(source)} }} ip daddr {{ {','.join(to)} }} th dport 7946 drop;"
        for source, to in ((one, other), (other, one))
    )
    chain = f"chain in {{ type filter hook input priority 0; {rules} }}"
    subprocess.run(["nft", f"table ip {table} {{ {chain}; }}"], check=True)


def try_fault(swim: str, network: str, fault: str) -> None:
    hosts, expected = FAULTS[fault]
    ips, address = [f"{network}{number}" for number in range(1, 4 + hosts)], f"{network}9:9090"

    def labels(query: str) -> list[dict[str, str]]:
        answer = http_client.request(address, f"/api/v1/query?query={query}").json()
        return [it["metric"] for it in answer["data"]["result"]]

    def firing() -> set[str]:
        return {it["alertname"] for it in labels("ALERTS") if it["alertstate"] == "firing"}

    with Lab(swim) as lab, lab.logs_on_failure():
        agents = start_agents(lab, ips)
        recipe = configuration("prometheus.yml", ["monitoring.md"])
        (lab.folder / "prometheus.yml").write_text(replaced(recipe, "10.0.0.", network))
        shutil.copy(ROOT / "deploy/prometheus-rules.yaml", lab.folder)
        lab.start("prometheus", ["prometheus", f"--web.listen-address={address}"])
        wait("all are scraped", lambda: len(labels("up")) == len(ips), step=1, ignore=NOT_YET)
        if fault == "kill":
            agents[-1].end()
        else:
            cut(fault, ips[:3], ips[3:])
        wait(f"{expected} fire", lambda: expected <= firing(), limit=ALERT_LIMIT, step=2)
        print(f"after a {fault}, Prometheus raises {', '.join(sorted(firing()))}", flush=True)


def main(swim: str) -> None:
    with ThreadPoolExecutor() as pool:
        runs = [pool.submit(try_fault, swim, f"127.0.{n}.", it) for n, it in enumerate(FAULTS, 1)]
        for run in runs:
            run.result()


if __name__ == "__main__":
    main(sys.argv[1])
