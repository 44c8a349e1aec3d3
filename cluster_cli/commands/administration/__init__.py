"""Commands for the configuration as a whole, access and operations."""
