"""Describes each alert by its rule for Prometheus."""

from __future__ import annotations

import re

from .markup import paragraph, table

# The templates of Prometheus, and the words that stand for their values on the page.
PLACEHOLDERS = (
    (r"{{ or \$labels.pod \$labels.instance }}", "AGENT"),
    (r"{{ \$labels.job }}{{ with \$labels.namespace }}/{{ . }}{{ end }}", "CLUSTER"),
    (r"{{ range .*}}including .*{{ end }}", ", including MEMBERS"),
    (r"{{ \$labels.handler }}", "HANDLER"),
    (r"{{ \$labels.reason }}", "REASON"),
    (r"{{ \$labels.service }}", "SERVICE"),
    (r"{{ \$value( \| humanize)? }}", "N"),
)


def field(rule: str, key: str) -> str:
    """Returns a value on one line. It knows only the forms of YAML that the rules use."""
    found = re.search(rf"(?m)^( +){key}: (?:>-)?(.*(?:\n\1 .*)*)", rule)
    if not found:
        raise ValueError(f"this rule has no {key}: {rule}")
    text = " ".join(found[2].split())
    if text.startswith('"'):
        text = text[1:-1]
    for template, word in PLACEHOLDERS:
        text = re.sub(template, word, text)
    if "{{" in text:
        raise ValueError(f"PLACEHOLDERS lacks a template of: {text}")
    return text


def markdown(rules: str) -> str:
    """Returns a table of all alerts, and then the runbook of each."""
    rows = []
    sections = ""
    for rule in sorted(re.split(r"(?m)^ +- alert: ", rules)[1:]):
        name = rule.split()[0]
        severity = re.findall(r"severity: (\w+)", rule)[0]
        delay = field(rule, "for") if re.search(r"(?m)^ +for: ", rule) else "0s"
        rows.append((f"[`{name}`](#{name.lower()})", severity, delay))
        sections += f"## {name}\n\n" + paragraph(field(rule, "summary") + ".")
        sections += paragraph(field(rule, "runbook"))
    return table(["alert", "severity", "fires after"], rows) + sections
