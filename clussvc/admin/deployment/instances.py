"""Former path of :mod:`clussvc.deployment.handler.instances`."""

from clussvc.moved_modules import forward

forward(__name__)
