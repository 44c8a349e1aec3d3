"""Tests of the operations engine and its kinds."""
