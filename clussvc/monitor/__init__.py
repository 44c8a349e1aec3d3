"""The resource monitor: the separate process that runs resource types and health checks, and its client."""
