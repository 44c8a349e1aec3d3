"""Request handlers of the administration API, with one module per Pyro5 object, and their helpers."""
