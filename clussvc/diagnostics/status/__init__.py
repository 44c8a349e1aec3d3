"""Status: summaries of a snapshot and its problems for commands, the console and metrics."""
