"""The pure rules for resources: states, restarts, dependencies, and what the core knows of types and monitors."""

from clussvc.moved_modules import adapt_earlier_process

adapt_earlier_process()
