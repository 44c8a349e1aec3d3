"""Readers of facts that are stored or sent only as sentences."""
