"""Deployments and their previews for callers that are not administrators: lower roles and deploy tokens."""
