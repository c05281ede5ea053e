"""Real applications of Consul, which .ci/applications runs against an agent."""
