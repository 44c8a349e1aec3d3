"""Tests of the checkers, on made-up histories."""
