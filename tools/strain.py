#!/usr/bin/env python3
"""Runs real agents under random faults: see docs/internals/testing.md and lab/strain."""

import sys

from lab.strain.cli import main

sys.exit(main())
