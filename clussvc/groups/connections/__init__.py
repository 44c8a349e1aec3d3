"""The rules of ResetConnections: which TCP connections a new owner resets, and when."""
