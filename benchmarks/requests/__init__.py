"""How long the largest requests stall the service."""
