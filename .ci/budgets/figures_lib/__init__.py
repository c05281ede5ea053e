"""The parts of `.ci/budgets/figures`."""
