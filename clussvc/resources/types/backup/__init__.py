"""The type Application Backup, and the dumps of the databases that it knows."""
