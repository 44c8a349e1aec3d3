"""Commands for databases, mirrored disks and file servers."""
