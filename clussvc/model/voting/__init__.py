"""Witnesses and missing votes."""
