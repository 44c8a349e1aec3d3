"""The parts of the resource types NFS Share and Kernel NFS Share."""
