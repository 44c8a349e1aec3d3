"""The log on a quorum disk, and who may own it. Floor 0: the devices stand in ``quorum/devices``."""
