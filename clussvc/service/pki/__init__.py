"""Certificates and keys of a running node: loading, issuing, renewal and key rotation."""
