"""Checks of new property values, and notes on their effects."""
