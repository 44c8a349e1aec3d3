"""Tests that need the daemons in the machine of ``script/test-kernels``. They are skipped anywhere else."""

SUITE = "adapters"
