"""The administration of any replicated service: ``cluster replica``, its operations and its jobs. Internal."""
