"""The MariaDB server of one node: its files, settings, process, sessions and accounts."""
