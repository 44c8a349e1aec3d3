"""Witnesses that are reached over HTTP: the witness daemon, S3-compatible storage and Azure Blob Storage."""
