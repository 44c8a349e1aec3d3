"""The package managers: their command lines, their locks, and what they report about packages and reboots."""
