"""Quorum device adapters: block devices, iSCSI LUNs, files on shared storage, and witnesses."""
