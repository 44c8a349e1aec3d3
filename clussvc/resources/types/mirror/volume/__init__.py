"""The commands and requests of volumes: mirrored disks on storage that the cluster creates."""
