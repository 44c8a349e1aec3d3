"""Checks of the disks that a change names."""
