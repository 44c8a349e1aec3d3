"""Backups, restores and upgrades of applications."""
