"""Resource logic of the core (states, restart policy, dependencies), and the monitor and types in sub-packages."""
