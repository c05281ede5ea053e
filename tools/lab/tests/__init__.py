"""Tests of the parts of the run under strain that need no agent."""
