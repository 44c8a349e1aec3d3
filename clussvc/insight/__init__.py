"""Explanations, validation and diagnosis, computed from the configuration, event history and node reports."""
