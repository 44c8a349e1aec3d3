"""The two drivers of operations (:mod:`clussvc.api.engine`): in the service, and in a client."""
