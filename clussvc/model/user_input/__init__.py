"""Checks and normalisation of what users type: settings, names and Unicode text."""
