"""Tests of the web console on real nodes."""
