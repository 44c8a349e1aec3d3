"""The databases of applications on a real server."""
