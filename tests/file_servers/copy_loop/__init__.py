"""A copy loop on a machine with the kernel's SMB and NFS clients, while the file server moves and crashes."""
