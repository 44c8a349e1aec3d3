"""Commands that decide where groups run: dependencies between groups, and rebalancing."""
