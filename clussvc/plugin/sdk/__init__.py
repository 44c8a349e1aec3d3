"""Helpers for resource types (SDK): paths, a base class for servers, validation and probes."""
