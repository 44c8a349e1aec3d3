"""Refusals of changes that would give a program or a client rights that they do not name."""
