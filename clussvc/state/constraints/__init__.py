"""Constraints between groups: dependencies, capacity and conditions on node attributes."""
