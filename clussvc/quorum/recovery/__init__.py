"""What a failover costs, and how long groups and fence devices therefore wait (docs/decisions/waiting.md)."""
