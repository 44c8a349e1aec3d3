"""Former path of :mod:`clussvc.replication.operations.rebuild`."""

from clussvc.moved_modules import forward

forward(__name__)
