"""Simulated components: machines, networks, disks, monitors and administrators."""
