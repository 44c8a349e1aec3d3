"""The Network Load Balancing type, and its host process. The protocol is in :mod:`clussvc.nlb`."""
