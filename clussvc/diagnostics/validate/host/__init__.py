"""Validation of a node's operating system. The facts are gathered by :mod:`clussvc.system.host`."""
