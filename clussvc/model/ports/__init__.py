"""Interfaces whose implementations talk to the outside world, so that tests can put others in their place."""
