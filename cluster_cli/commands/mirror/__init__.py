"""The commands for mirrored disks."""
