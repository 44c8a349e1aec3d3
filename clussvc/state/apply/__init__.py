"""Applying updates to the configuration: ``entry`` has the ``apply`` function, and the other modules its handlers."""
