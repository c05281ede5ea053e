"""The parts of `.ci/agents/reference`."""
