"""The commands for every replicated service: status, durability modes, rebuilding a replica, and kept data."""
