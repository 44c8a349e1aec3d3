"""Groups that run without quorum."""
