"""Handlers for cluster networks, and the events of their outages."""
