"""The one-time conversion of an earlier release's events into rows of the outage table, and into facts."""
