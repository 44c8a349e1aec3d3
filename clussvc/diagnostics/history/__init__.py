"""History: outages, their causes and recurring patterns, from the recorded events."""
