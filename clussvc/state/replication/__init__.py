"""Replicated databases: the synchronous set, replication lag, and promotion. Pure."""
