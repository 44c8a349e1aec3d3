"""The coordinator's side of groups: the planner, placement rules, and failover and failback policies."""
