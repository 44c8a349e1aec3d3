"""Secrets and their redaction, API tokens, access lists, risks, and certificate expiry."""
