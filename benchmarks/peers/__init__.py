"""Comparisons with other cluster managers, on the same machines and with the same faults, client and server."""
