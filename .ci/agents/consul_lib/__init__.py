"""Tests of the API for the clients of Consul. Run by .ci/agents/consul."""
