"""The parts of `.ci/figures`."""
