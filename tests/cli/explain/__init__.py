"""Tests of explanations and predictions."""
