"""Restore tests: the newest backup of a replicated service is restored on a standby node, checked and removed."""
