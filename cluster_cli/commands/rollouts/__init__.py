"""The commands ``deploy`` and ``patch``."""
