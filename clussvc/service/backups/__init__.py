"""Backups of the configuration, and the recovery of a cluster from one."""
