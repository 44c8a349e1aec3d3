"""The HTTP/JSON API (REST API), generated from the declarations in :mod:`clussvc.api`.

The console's process imports this package only while the cluster has the private property ``HttpApi=1``. It translates
and forwards requests; the service authorizes them. See docs/decisions/interfaces.md.

- **Requests carry a header and not a cookie**, which browsers would also send for other sites. They do send client
  certificates, so the API refuses foreign origins and never acts on a GET.
- **Routes name requests, not resources.** A mapping to PUT and DELETE would be a second declaration.
- **A stream is a series of authorized polls**, so it cannot outlive its token.
"""
