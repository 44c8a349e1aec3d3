"""Linux storage: mounts, file systems, loop devices, LVM, LUKS and persistent reservations."""
