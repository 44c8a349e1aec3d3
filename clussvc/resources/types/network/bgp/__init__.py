"""Addresses that are announced to routers with BGP, by the routing daemon BIRD."""
