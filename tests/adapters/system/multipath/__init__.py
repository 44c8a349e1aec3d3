"""Multipath reservations against a fake target. tests/kernels has the tests with the real software."""
