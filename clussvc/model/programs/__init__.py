"""The stored state of the types that run a program."""
