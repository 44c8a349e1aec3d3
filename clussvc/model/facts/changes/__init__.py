"""The events of administrators' changes, and their authors."""
