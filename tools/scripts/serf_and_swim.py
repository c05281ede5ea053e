"""Starts and queries the agents of `compare_serf.py`."""
import base64
import json
import math
import os
import subprocess
import sys
import time

from lab import http_client


class FinishedCommand:
    """Finished command: seconds, exit code (None if it was killed at the limit) and output."""

    def __init__(self, command, env, limit):
        at = time.monotonic()
        try:
            run = subprocess.run(command, env=dict(os.environ, **env), stdin=subprocess.DEVNULL, timeout=limit,
                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
            self.code, self.text = run.returncode, run.stdout.decode("utf-8", "replace")
        except subprocess.TimeoutExpired:
            self.code, self.text = None, ""
        self.took = time.monotonic() - at


class Kind:
    """Common part of both kinds of agents."""

    def __init__(self, binary, base, lab, has_key):
        self.binary, self.base, self.lab, self.directory = binary, base, lab, lab.folder
        self.key_flags = self.new_key() if has_key else []

    def start(self, index, join=None, handlers=(), timed=True):
        command = self.command(index, self.host(index), join and self.host(join), handlers)
        if not self.host(index).startswith("127."):
            sys.exit(f"{self.host(index)} is not a loopback address")
        # The kernel ends the agent if the script is killed, or interrupted within this start.
        command = ["setpriv", "--pdeathsig", "KILL", *command, *self.key_flags]
        agent = self.lab.start(f"{self.name}-{index}", command, timed=timed)
        agent.index, agent.name = index, f"n{index}"
        return agent

    def host(self, index):
        return f"{self.base}.{self.net + index // 250 * 2}.{index % 250 + 1}"

    def run(self, agent, *arguments, limit=30):
        return FinishedCommand([self.binary, *arguments], {self.variable: f"{self.host(agent.index)}:7373"}, limit)

    def states(self, agent, limit=30):
        """Returns the states of all members by name, or None if the command failed."""
        done = self.run(agent, *self.list, limit=limit)
        try:
            return {m["name"]: m[self.state] for m in json.loads(done.text)["members"]} if done.code == 0 else None
        except (ValueError, KeyError):
            return None


class Serf(Kind):
    name, net, variable, state = "serf", 1, "SERF_RPC_ADDR", "status"
    list = ("members", "-format", "json")
    event, query = ("event", "-coalesce=false"), ("query",)
    joined, died = r"EventMemberJoin: {}\b", r"EventMemberFailed: {}\b"
    change = rb"EventMember(?:Join|(?P<dead>Failed)): n(?P<index>\d+)"
    complete_lines = math.inf

    def new_key(self):
        """Returns the flags for a new key of AES-256-GCM."""
        return [f"-encrypt={base64.b64encode(os.urandom(32)).decode()}"]

    def command(self, index, host, join, handlers):
        config = os.path.join(self.directory, f"serf-{index}.json")
        with open(config, "w", encoding="ascii") as f:
            json.dump({"tags": {"role": "a"}, "user_event_size_limit": 6000}, f)
        command = [self.binary, "agent", f"-node=n{index}", f"-bind={host}:7946", f"-rpc-addr={host}:7373",
                   f"-config-file={config}"]
        command += [f"-event-handler={handler}" for handler in handlers]
        return command + ([f"-retry-join={join}:7946", "-retry-interval=1s"] if join else [])


class Swim(Kind):
    name, net, variable, state = "swim", 2, "SWIM_HTTP_ADDR", "state"
    list = ("members", "--format", "json")
    event, query = ("event",), ("query",)
    joined, died = r"member joined.*member={}\b", r"member died.*member={}\b"
    change = rb": member (?:(?P<dead>died|left)|\w+) member=n(?P<index>\d+)"
    complete_lines = 1200  # see swim-node/src/view/log.rs

    def new_key(self):
        """Returns the flags for a new key of AES-256-GCM."""
        self.lab.swim("keygen", "--out", "keyring")
        return ["--keyring-file", os.path.join(self.directory, "keyring")]

    def listed(self, index):
        """Returns the indexes of the members that are alive or suspect, or None without an answer."""
        try:
            members = json.loads(http_client.request(f"{self.host(index)}:7373", "/v1/members", limit=2).text)["members"]
        except (OSError, ValueError, KeyError):
            return None
        return {int(m["name"][1:]) for m in members if m["state"] in ("alive", "suspect")}

    def command(self, index, host, join, handlers):
        config = os.path.join(self.directory, f"swim-{index}.toml")
        with open(config, "w", encoding="ascii") as f:
            f.write('[metadata]\nrole = "a"\n')
        command = [self.binary, "agent", "--name", f"n{index}", "--bind", f"{host}:7946", "--http-addr",
                   f"{host}:7373", "--config", config]
        for handler in handlers:
            command += ["--event-handler", handler]
        return command + (["--join", f"{join}:7946"] if join else [])
