"""The parts of `.ci/release/packages`."""
