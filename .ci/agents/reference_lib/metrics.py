"""Describes each metric by the help that a running agent gives."""

from __future__ import annotations

import re
from pathlib import Path

from lab import Lab, wait
from lib.cargo import ROOT

from .markup import table

# A test keeps this list equal to the metrics of an agent.
NAMES = ROOT / "swim-agent/tests/it/metrics.txt"


def scrape(swim: Path) -> str:
    """Returns all metrics. Some need a certificate or a service."""
    with Lab(swim) as lab:
        agent = lab.agent("a", *lab.quic_flags("a")).start(until="ready")
        agent.swim("service", "add", "web")
        wait("the service is counted", lambda: 'service="web"' in agent.text("/metrics"))
        return agent.text("/metrics")


def row(name: str, scraped: str) -> tuple[str, str]:
    """Returns the name and the meaning of a metric, with its last label if it has one."""
    meaning = re.findall(rf"(?m)^# HELP {name} (.*)", scraped)[0]
    labels = re.findall(rf'(?m)^{name}{{(?:.*,)?(\w+)="([^"]*)"}}', scraped)
    if len(labels) > 1:
        *values, last = (f"`{value}`" for _, value in labels)
        meaning += f" The label `{labels[0][0]}` is {', '.join(values)} or {last}."
    elif labels:
        meaning += f" It has the label `{labels[0][0]}`."
    return f"`{name}`", meaning


def markdown(swim: Path) -> str:
    """Returns a table of the gauges, and one of the counters."""
    scraped = scrape(swim)
    names = sorted(line.split()[0] for line in NAMES.read_text("utf-8").splitlines())
    text = ""
    for title, is_counter in ("Gauges", False), ("Counters", True):
        rows = [row(it, scraped) for it in names if it.endswith("_total") == is_counter]
        text += f"## {title}\n\n" + table(["metric", "meaning"], rows)
    return text
