"""Linux, the C extension, the codec, TLS and the service log."""
