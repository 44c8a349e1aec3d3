"""Former path of :mod:`clussvc.deployment.handler.server_restarts`."""

from clussvc.moved_modules import forward

forward(__name__)
