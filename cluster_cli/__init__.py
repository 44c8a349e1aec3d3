"""The front ends: the commands ``cluster`` and ``nlb``, the web console, the HTTP API, importers and the lab."""
