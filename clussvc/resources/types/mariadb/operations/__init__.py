"""The operations on replicated MariaDB databases."""
