"""Answers for people, made of the configuration, the history and what nodes say of themselves. Nothing is decided."""
