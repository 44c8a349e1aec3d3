"""Witnesses that are reached over HTTP."""
