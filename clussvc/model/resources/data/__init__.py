"""What resources report about the safety of their data."""
