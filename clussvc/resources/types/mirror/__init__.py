"""The types Mirrored Disk and Mirror Replica: a file system on two local disks that DRBD keeps equal."""
