"""The kinds of operations. A declaration in :mod:`clussvc.api` names its module, whose ``KINDS`` has the kind."""
