"""Commands for groups and their resources."""
