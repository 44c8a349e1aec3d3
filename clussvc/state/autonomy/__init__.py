"""Which parallel groups may run without quorum."""
