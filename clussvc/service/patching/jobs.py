"""Former path of :mod:`clussvc.patching.node.jobs`."""

from clussvc.moved_modules import forward

forward(__name__)
