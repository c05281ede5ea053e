"""The parts of `.ci/api/public-api`."""
