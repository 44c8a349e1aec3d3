"""The PgBouncer Control type, which pauses connection poolers during a switchover."""
