"""Adaptive timing: the profile ``auto``, and reports of stalls (docs/decisions/timing-profiles.md)."""
