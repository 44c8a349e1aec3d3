"""Forwarding modules that a running service of release 0.2.0 starts with ``-m``."""
