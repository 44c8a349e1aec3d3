"""Checks that several update handlers share: names, conflicts, eligibility and prerequisites."""
