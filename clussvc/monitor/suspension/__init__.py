"""Suspension of resources on the loss of the lease, and their resumption."""
