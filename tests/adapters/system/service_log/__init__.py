"""Tests of the service log."""

SUITE = "loopback"
