"""The witness daemon under a real systemd, with ``packaging/clussvc-witness.service``."""
