"""The parts of `.ci/compatibility`."""
