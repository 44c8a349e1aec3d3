"""Former path of :mod:`clussvc.replication`."""
