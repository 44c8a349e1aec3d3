"""``cluster deploy``: changes of groups that are rolled out one instance at a time, and reverted if they fail."""

from clussvc.moved_modules import adapt_earlier_process

adapt_earlier_process()
