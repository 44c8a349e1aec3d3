"""The meanings of codes, for ``cluster lookup`` and the reference. Codes that share one are separated by spaces."""
