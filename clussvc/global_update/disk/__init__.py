"""The replicated log of a cluster with a quorum disk: :mod:`clussvc.quorum_disk.log` on a real device and clock."""
