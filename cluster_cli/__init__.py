"""The user interfaces: the commands ``cluster`` and ``nlb``, and the web console."""
