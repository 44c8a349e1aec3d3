"""Conversion of a node's stored data before its service starts. See docs/decisions/migrations.md."""
