"""The server's log and the output of its programs."""
