"""Readers of what users give to commands: configuration files, local files, lists, times and event filters."""
