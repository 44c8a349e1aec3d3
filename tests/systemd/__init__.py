"""On a real systemd: what Generic Service does with units, and what the unit of the product does."""
