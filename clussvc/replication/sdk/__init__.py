"""The general parts of replicated services: the keeper of the synchronous set, and kept data."""
