"""Finds the packages of resource types, and loads and guards the code that they add (docs/plugins/commands.md)."""
