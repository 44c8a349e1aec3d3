"""The Health Check resource type and its kinds of check."""
