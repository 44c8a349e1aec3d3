"""Facts about replicated data: databases, mirrored disks and synced folders."""
