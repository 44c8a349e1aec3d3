"""Backups of applications, with real servers and restic."""
