"""Tests of the web console that need no browser."""
