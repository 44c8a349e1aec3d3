"""Validation: the rules that need probes of the nodes, or that describe weaknesses instead of present faults."""
