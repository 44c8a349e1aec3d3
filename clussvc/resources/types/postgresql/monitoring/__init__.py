"""Measurements of a PostgreSQL server for status and metrics."""
