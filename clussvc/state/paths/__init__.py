"""Dependencies that follow from mount points and other paths."""
