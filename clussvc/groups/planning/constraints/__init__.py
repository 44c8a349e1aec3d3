"""The planner's rules for group dependencies, capacity and anti-affinity."""
