"""Backups of a whole application: the disks of its group and its databases, as of one moment, in a restic repository.

Operations stop and start the programs, and jobs on the group's owner move the data. The resource type that holds the
settings is in ``resources/types/backup``.
"""
