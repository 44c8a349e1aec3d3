"""What a caller may see. A query's handler gets an access to the cluster that has only that data.

docs/decisions/interfaces.md explains the design.
"""
