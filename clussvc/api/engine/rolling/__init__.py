"""The rollout that deployments and rolling restarts share. Start at :mod:`.turn`; patching uses only :mod:`.health`."""
