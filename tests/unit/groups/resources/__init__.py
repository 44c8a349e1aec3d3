"""Resource states, restarts and monitor sessions."""
