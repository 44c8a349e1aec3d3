"""``cluster patch``: updating and rebooting the nodes, one at a time."""
