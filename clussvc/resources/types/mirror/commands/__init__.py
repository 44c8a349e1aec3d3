"""The ``cluster mirror`` commands."""
