"""Pure conversion of configurations and log entries below functional level 4."""
