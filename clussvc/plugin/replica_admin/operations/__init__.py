"""The operations on replicated services."""
