"""The Physical Disk type: file systems on shared storage."""
