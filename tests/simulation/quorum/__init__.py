"""Scenarios with a quorum disk, and with changes of the quorum."""
