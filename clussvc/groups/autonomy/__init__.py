"""The instances of autonomous groups that a node runs without quorum."""
