"""Quorum device adapters: block devices, iSCSI LUNs, files on shared storage, and the file share witness."""
