"""dm-multipath devices, and persistent reservations on their paths. See docs/decisions/disks.md."""
