"""Rolling changes: deployments of applications, and the patching of nodes."""
