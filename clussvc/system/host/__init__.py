"""The host as its distribution and its administrator have set it up."""
