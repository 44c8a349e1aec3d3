"""Deployments as the request handlers see them: revisions, the difference to deploy, preflight, and draining."""
