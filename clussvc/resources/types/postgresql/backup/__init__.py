"""WAL archiving and backups."""
