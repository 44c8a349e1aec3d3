"""Former path of :mod:`clussvc.patching.node`."""
