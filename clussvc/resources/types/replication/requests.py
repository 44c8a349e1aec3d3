"""Former path of :mod:`clussvc.replication.requests`."""

from clussvc.moved_modules import forward

forward(__name__)
