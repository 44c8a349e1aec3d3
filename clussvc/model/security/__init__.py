"""Detection and redaction of secrets, and certificate expiry."""
