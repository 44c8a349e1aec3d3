"""The threads behind ResetConnections, which list, copy and reset the TCP connections of floating addresses."""
