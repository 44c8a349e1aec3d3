"""Former path of :mod:`clussvc.resource_manager.known_types`."""

from clussvc.moved_modules import forward

forward(__name__)
