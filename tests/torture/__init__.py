"""Torture test (Jepsen-style): a real cluster under real faults, checked against recorded histories."""

SAFETY = True
