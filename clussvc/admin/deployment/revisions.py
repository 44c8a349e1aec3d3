"""Former path of :mod:`clussvc.deployment.handler.revisions`."""

from clussvc.moved_modules import forward

forward(__name__)
