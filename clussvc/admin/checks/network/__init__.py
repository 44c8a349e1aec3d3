"""Validation of addresses, subnets and network names."""
