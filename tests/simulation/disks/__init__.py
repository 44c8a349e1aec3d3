"""Scenarios with slow and full data directories."""
