"""Settings and client authentication rules of PostgreSQL servers."""
