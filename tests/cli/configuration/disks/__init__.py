"""Changes that name disks."""
