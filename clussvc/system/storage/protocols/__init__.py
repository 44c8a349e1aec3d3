"""The commands of SCSI and NVMe devices."""
