"""A shop that stores one order for each request."""
