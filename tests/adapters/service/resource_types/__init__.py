"""How the service inspects and probes resource types."""
