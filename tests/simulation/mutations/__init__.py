"""Mutation testing: deliberate bugs that the invariant checker must detect."""
