"""The parts of `.ci/agents/clients`."""
