"""Tests with a real systemd: the Generic Service type, and the product's own unit file."""

SUITE = "services"
