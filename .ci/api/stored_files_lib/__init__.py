"""Samples of the files that agents store. One program writes them, and another opens them."""
