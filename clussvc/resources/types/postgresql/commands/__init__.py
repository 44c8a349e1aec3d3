"""The ``cluster postgresql`` commands."""
