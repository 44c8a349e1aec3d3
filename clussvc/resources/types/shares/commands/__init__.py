"""The ``cluster file-server`` commands."""
