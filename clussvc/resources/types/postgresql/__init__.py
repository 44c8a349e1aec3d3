"""PostgreSQL types: a server on a shared disk, and a primary with streaming replicas and readers."""
