"""Tests that run the commands of the documentation's guides on lab machines. See :mod:`tests.guides.markup`."""

SUITE = "guides"
