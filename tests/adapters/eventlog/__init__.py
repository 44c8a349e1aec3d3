"""Tests of the service log."""
