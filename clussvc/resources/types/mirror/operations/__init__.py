"""The plan for a new mirror, which the command and the request share."""
