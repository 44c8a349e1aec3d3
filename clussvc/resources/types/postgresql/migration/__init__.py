"""Adoption of existing databases, and major upgrades."""
