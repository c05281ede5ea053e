"""Turns the section "Run a cluster" of README.md into the steps of a tutorial.

Its reader has several terminals, and types more slowly than a change spreads. So each agent runs in
the background until the end, and a `dig` is repeated until it prints what the page shows.
"""

from __future__ import annotations

import re
import shlex

from .tutorial import BLOCK, Commands, Step, TutorialError

SECTION = re.compile(r"^## Run a cluster$.*?(?=^## )", re.M | re.S)
# A line with its continuations.
AGENT = re.compile(r"(?:.*\\\n)*.+")
COMMAND_AND_OUTPUT = re.compile(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", re.M)


def wait_until(condition: str) -> str:
    """Returns a line of shell that waits for a condition, and goes on after a minute."""
    return f"end=$((SECONDS + 60)); until {condition} || ((SECONDS > end)); do sleep 0.2; done\n"


def start_agent(line: int, command: str) -> Commands:
    """Returns a step that starts an agent, and fails unless it becomes ready."""
    log = f"logs/line-{line}.log"
    is_ready = f"grep -qs ^ready {log}"
    start = f"mkdir -p logs\n{command} > {log} 2>&1 &\nagents+=($!)\n"
    return Commands(line, start + wait_until(is_ready) + is_ready)


def type_command(line: int, command: str, shown: str) -> Commands:
    """Returns the step for a command after a prompt."""
    if command.startswith("dig "):
        command = wait_until(f'[ "$({command})" = {shlex.quote(shown.strip())} ]') + command
    return Commands(line, command, shown)


def find_blocks(markdown: str) -> list[re.Match[str]]:
    """Returns the block that starts the agents, and the one that uses them."""
    section = SECTION.search(markdown)
    blocks = list(BLOCK.finditer(markdown, *section.span())) if section else []
    if [block[1] for block in blocks] != ["sh", "console"] or not blocks[1][2].startswith("$ "):
        raise TutorialError('"Run a cluster" needs an sh block, and a console block with prompts')
    return blocks


def agent_commands(markdown: str) -> list[list[str]]:
    """Returns the words of each command that starts an agent."""
    agents, _ = find_blocks(markdown)
    return [shlex.split(it.replace("\\\n", "")) for it in AGENT.findall(agents[2])]


def parse(markdown: str) -> list[Step]:
    """Returns the steps in the order of the page, and a last one that stops the agents."""
    agents, console = find_blocks(markdown)

    def line(position: int) -> int:
        return markdown.count("\n", 0, position) + 1

    steps: list[Step] = []
    for found in AGENT.finditer(markdown, *agents.span(2)):
        steps.append(start_agent(line(found.start()), found[0]))
    for found in COMMAND_AND_OUTPUT.finditer(markdown, *console.span(2)):
        steps.append(type_command(line(found.start()), found[1], found[2]))
    return [*steps, Commands(line(console.end()), 'kill "${agents[@]}"; wait "${agents[@]}"')]
