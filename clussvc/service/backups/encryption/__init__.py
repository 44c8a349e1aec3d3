"""Encryption of backups with a passphrase."""
