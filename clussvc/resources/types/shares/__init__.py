"""File share types: SMB (Samba) and NFS (NFS-Ganesha and the kernel's server)."""
