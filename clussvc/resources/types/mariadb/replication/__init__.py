"""Replication between the MariaDB servers: both ends of it, the channel between the nodes, and cloning."""
