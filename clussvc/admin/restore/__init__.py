"""Helpers for applying a configuration document, and for restoring a backup or an earlier configuration."""
