"""Former path of :mod:`clussvc.deployment.handler`."""
