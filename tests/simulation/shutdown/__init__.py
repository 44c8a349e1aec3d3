"""Machines that shut down in any order and at any intervals, and boot again."""
