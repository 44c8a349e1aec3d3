"""Handlers for the quorum: changing it, forcing it, the witness and access reports."""
