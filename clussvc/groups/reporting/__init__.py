"""Read-only views of groups that requests and impact checks need: states, waits and what-if simulations."""
