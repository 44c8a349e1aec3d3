"""The replicated log of a cluster with a quorum disk: runs :mod:`clussvc.quorum.disk.log` on a real device
and clock.
"""
