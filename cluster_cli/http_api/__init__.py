"""The HTTP/JSON API (REST API), generated from the declarations in :mod:`clussvc.api`.

The console's process imports this package only while the cluster has the private property ``HttpApi=1``. It translates
and forwards requests; the service authorizes them. See docs/decisions/interfaces.md.
"""
