"""The web console: a separate process that uses the same API as the commands (docs/decisions/interfaces.md)."""
