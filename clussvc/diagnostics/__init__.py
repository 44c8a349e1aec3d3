"""Diagnostics: one snapshot, pure rules and one problem type, shown by status, explain, validate and history."""
