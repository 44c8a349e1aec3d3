"""Pieces of the system that several adapters need, each asked in one place."""
