"""Backups, the archive of binary logs, and point-in-time recovery.

``client`` is the entry for resources and jobs. It starts ``tool``, which does all work on the repository as the
server's user. docs/decisions/databases.md explains the design.
"""
