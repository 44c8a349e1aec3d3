"""The web console: a process of its own, which asks its node what the command asks (docs/decisions/console.md)."""
