"""The parts of `.ci/api/compatibility`."""
