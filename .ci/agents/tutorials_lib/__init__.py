"""The parts of `.ci/agents/tutorials`."""
