"""The recording of outages, and the handlers for what nodes report of their own outages and interruptions."""
