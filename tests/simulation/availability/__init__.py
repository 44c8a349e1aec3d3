"""The availability guarantee of docs/safety.md, checked with each fault left in place."""
