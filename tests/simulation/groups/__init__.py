"""Simulated clusters whose groups have constraints."""
