"""Waits for silent owners, and predicted outages."""
