"""Partial network faults: which links between nodes work, and which nodes continue."""
