"""Access to the local PostgreSQL server: sessions, data directory, timelines and health checks."""
