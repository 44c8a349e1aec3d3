"""Restores and restore tests."""
