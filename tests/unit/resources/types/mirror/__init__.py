"""The rules of a mirrored disk."""
