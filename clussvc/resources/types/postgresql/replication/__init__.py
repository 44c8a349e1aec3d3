"""PostgreSQL streaming replication: synchronous standbys, promotion, base backups and rewinds."""
