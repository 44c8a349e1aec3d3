"""Addresses that a cloud API moves: the provider interface, the settings, and the rules for calling the API."""
