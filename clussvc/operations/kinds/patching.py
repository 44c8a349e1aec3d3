"""Former path of :mod:`clussvc.patching.operations`."""

from clussvc.moved_modules import forward

forward(__name__)
