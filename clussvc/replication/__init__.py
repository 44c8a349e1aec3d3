"""What all replicated services share: the pure ``rules``, the ``sdk`` for their types, and ``cluster replica``."""

from clussvc.moved_modules import adapt_earlier_process

adapt_earlier_process()
