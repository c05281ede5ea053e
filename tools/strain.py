#!/usr/bin/env python3
"""Runs real agents under random faults: see lab/strain.

    cargo build --release
    tools/strain.py --seed 7                            # one seed, in about 100 s
    tools/strain.py --minutes 60 --jobs 3 --keep runs   # random seeds; keeps logs and histories
    tools/strain.py --check runs/*/history.jsonl        # checks again, without agents

In an outage, several things are scarce or slow at once, and healthy parts must not fail with them.
A run has six to ten agents in network namespaces, and `--agents 30` gives a larger cluster.

HAProxy, DNS clients and blocking queries follow the agents' services, while an operator's commands
change them. A seed picks the transport, the number of services and keys, and a minute of faults
that overlap. The modules of `lab/strain/checker` then check what each client and handler got.

Needs iproute2, nftables, HAProxy, and either root or user namespaces.

Each violation comes with a timeline and the command that repeats its schedule. The agents' own
timing differs between runs, so a rare violation can need several tries. The summary also has the
share of requests through HAProxy that failed.

Two kinds of violations are printed, but do not fail the run:

- A `known failure` matches an entry of `lab/strain/known_failures.toml`. `--ignore-known` ignores
  that list.
- A violation is `not judged` if the machine was too slow shortly before it. Load never excuses a
  lost change, a wrong answer or a false report of a crash.

The stalling disk needs root. It delays opening and reading files, but not writes to open ones. No
fault adds a fixed delay to packets, or cuts the power of a host.
"""

import sys

from lab.strain.cli import main

sys.exit(main())
