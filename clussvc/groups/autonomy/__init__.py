"""Autonomous groups: parallel groups whose instances share nothing, and run without quorum."""
