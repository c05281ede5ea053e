"""Real applications of Consul, which .ci/agents/applications runs against an agent."""
