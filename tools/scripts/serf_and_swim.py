"""Starts and queries the agents of `compare_serf.py`."""
import json
import os
import subprocess
import sys
import time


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

    def __init__(self, binary, base, lab):
        self.binary, self.base, self.lab, self.directory = binary, base, lab, lab.folder

    def start(self, index, join=None, handlers=()):
        command = self.command(index, self.host(index), join and self.host(join), handlers)
        agent = self.lab.start(f"{self.name}-{index}", command, timed=True)
        agent.index, agent.name = index, f"n{index}"
        return agent

    def host(self, index):
        return f"{self.base}.{self.net}.{index}"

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

    def command(self, index, host, join, handlers):
        config = os.path.join(self.directory, f"serf-{index}.json")
        with open(config, "w", encoding="ascii") as f:
            json.dump({"tags": {"role": "a"}, "user_event_size_limit": 6000}, f)
        command = [self.binary, "agent", f"-node=n{index}", f"-bind={host}:7946", f"-rpc-addr={host}:7373",
                   f"-config-file={config}"]
        command += [f"-event-handler={handler}" for handler in handlers]
        return command + ([f"-join={join}:7946"] if join else [])


class Swim(Kind):
    name, net, variable, state = "swim", 2, "SWIM_HTTP_ADDR", "state"
    list = ("members", "--format", "json")
    event, query = ("event",), ("query",)
    joined, died = r"member joined.*member={}\b", r"member died.*member={}\b"

    def command(self, index, host, join, handlers):
        config = os.path.join(self.directory, f"swim-{index}.toml")
        with open(config, "w", encoding="ascii") as f:
            f.write('[metadata]\nrole = "a"\n')
        command = [self.binary, "agent", "--name", f"n{index}", "--bind", f"{host}:7946", "--http-addr",
                   f"{host}:7373", "--config", config]
        if not host.startswith("127."):
            sys.exit(f"{host} is not a loopback address")
        for handler in handlers:
            command += ["--event-handler", handler]
        return command + (["--join", f"{join}:7946"] if join else [])
