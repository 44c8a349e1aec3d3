"""Helpers of the built-in types and the monitor: paths, a base class for servers, the catalogue. Internal."""
