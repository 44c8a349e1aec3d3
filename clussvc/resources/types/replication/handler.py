"""Former path of :mod:`clussvc.replication.handler`."""

from clussvc.moved_modules import forward

forward(__name__)
