"""Patch runs that pass between releases."""
