"""The results of queries. Declarations, handlers and clients import them only for type checking.

These modules must not use ``from __future__ import annotations``, which hides ``NotRequired`` at run time. Class names
are unique, because they name the schemas of the HTTP API.
"""
