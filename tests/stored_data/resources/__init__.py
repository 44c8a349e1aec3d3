"""Files that resources and monitors of each release have written."""

SUITE = "unit"
