"""Checks of changes to the quorum, its witness and its tie-breakers."""
