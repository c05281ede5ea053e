"""Runs real agents under random faults, and checks what their users were promised.

    seed -> plan (sizes, schedule) -> run (in a sandbox) -> history -> checker -> report

Only the run touches agents. A plan depends on nothing but its seed and options, and the checker on
nothing but a history. `tools/strain.py --help` lists the options.

A new kind of fault needs its mechanism in `lab/network_faults.py` or `lab/host_faults.py`, and its
name in `plan.py` and `injection.py`. A new name changes the schedule of every seed, so choose the
seeds of `.ci/agents/strain` again.
"""
