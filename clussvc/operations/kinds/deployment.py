"""Former path of :mod:`clussvc.deployment.operations`."""

from clussvc.moved_modules import forward

forward(__name__)
