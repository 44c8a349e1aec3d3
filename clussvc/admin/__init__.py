"""The administration API (Pyro5): its server, request handlers and client."""
