"""The pure rules for resources: states, restarts, dependencies, and what the core knows of types and monitors."""
