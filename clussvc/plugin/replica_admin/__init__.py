"""What all replicated services share: the pure ``rules``, the ``sdk`` for their types, and ``cluster replica``."""
