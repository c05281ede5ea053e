"""The parts of .ci/agents/as-user."""
