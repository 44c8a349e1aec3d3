"""Tests of the errors that common mistakes get."""
