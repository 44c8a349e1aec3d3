"""Browser tests of the web console against the fake cluster."""

SUITE = "console"
