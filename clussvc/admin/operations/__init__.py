"""The two drivers of operations (:mod:`clussvc.operations`): in the service, and in a client."""
