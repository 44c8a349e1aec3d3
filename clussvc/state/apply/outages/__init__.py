"""Handlers for what nodes report about their own outages."""
