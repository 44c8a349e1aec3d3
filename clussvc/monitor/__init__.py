"""The processes that run resources and their health checks; fencing."""
