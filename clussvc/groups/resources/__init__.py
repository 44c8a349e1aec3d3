"""The resources on this node as the core sees them: states, restarts, and the sessions with their monitors."""
