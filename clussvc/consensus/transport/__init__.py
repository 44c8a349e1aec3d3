"""Node-to-node communication: TCP with mutual TLS, authenticated heartbeats, and the certificates and keys for both."""
