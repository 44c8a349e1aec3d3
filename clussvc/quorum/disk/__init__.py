"""Quorum disk log and disk ownership, without I/O. The device adapters are in ``clussvc.consensus.devices``."""
