"""Several disks in one group."""
