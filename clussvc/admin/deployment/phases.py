"""Former path of :mod:`clussvc.deployment.handler.phases`."""

from clussvc.moved_modules import forward

forward(__name__)
