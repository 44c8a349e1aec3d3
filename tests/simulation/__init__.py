"""Deterministic simulation of whole clusters: real NodeCores on a virtual clock."""

SUITE = "simulation"
