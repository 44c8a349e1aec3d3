"""Commands that show the state, and find or provoke faults."""
