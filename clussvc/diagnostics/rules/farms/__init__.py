"""Rules for load-balanced farms, and for other instances that run without quorum."""
