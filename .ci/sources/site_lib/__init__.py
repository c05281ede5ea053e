"""The parts of `.ci/sources/site`."""
