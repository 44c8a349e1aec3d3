"""Patch runs and jobs that pass between releases."""
