"""Read-only reports about groups: status, explanations, what-if simulations and single points of failure."""
