"""Keeps resources from mistaking a missing volume for an empty directory."""
