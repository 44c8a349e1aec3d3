"""The checker of the recorded outages, and the outage table of a simulated cluster."""
