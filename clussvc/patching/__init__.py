"""``cluster patch``: updating and rebooting the nodes, one at a time."""

from clussvc.moved_modules import adapt_earlier_process

adapt_earlier_process()
