"""Handlers for replicated services: the synchronous set, forced promotion and the WAL history."""
