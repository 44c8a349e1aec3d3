"""The fault campaign for replicated databases."""
