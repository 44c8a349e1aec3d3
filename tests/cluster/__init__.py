"""Cluster tests: real service processes on lab machines, with one set of namespaces per node, connected by a bridge."""

SUITE = "cluster"
