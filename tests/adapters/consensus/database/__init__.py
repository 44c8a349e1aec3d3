"""The configuration database."""

SUITE = "unit"
