"""Runs a command in a terminal of 80 by 24."""

from __future__ import annotations

import os
import select
import subprocess
import sys
import termios
from collections.abc import Mapping, Sequence


def run(command: Sequence[str], variables: Mapping[str, str]) -> tuple[int, str]:
    """Prints the output as it comes, and returns it after the exit code."""
    window, terminal = os.openpty()
    termios.tcsetwinsize(terminal, (24, 80))
    child = subprocess.Popen(command, env=variables, preexec_fn=lambda: os.login_tty(terminal))
    output = bytearray()
    # The output need not end with the command, because an orphan can keep the terminal open.
    while True:
        has_ended = child.poll() is not None
        while select.select([window], [], [], 0.2)[0]:
            text = os.read(window, 65536).replace(b"\r", b"")
            output += text
            sys.stdout.buffer.write(text)
            sys.stdout.buffer.flush()
        if has_ended:
            break
    os.close(window)
    os.close(terminal)
    return child.returncode, output.decode(errors="replace")
