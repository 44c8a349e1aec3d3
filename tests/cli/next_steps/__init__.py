"""The next steps of problems work: each case creates a problem, and runs the command that it suggests."""
