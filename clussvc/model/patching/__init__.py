"""Patching the nodes: its settings, its schedule, and the records of its runs."""
