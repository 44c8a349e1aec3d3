"""Ageing benchmark: equal rounds of work on a cluster whose date advances by a year in each."""
