"""Tests of the settings of replicated databases."""
