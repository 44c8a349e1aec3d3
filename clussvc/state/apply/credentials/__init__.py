"""Applies the updates of certificates and API tokens."""
