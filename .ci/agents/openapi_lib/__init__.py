"""Tests of the OpenAPI description, run by .ci/agents/openapi."""
