"""Tests of reading and searching the logs."""
