"""Slow tests of the release artifacts. ``script/test-packages`` runs them; ``script/test`` does not collect them."""

SUITE = "packages"
