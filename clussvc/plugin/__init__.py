"""What resource types build on: base classes, replication, jobs, and the declarations of requests and commands.

The public interface is the ``__all__`` of each of ``PUBLIC_MODULES``; see docs/plugins/index.md. A name that lower
floors need too, such as ``ClusterError`` or ``ApiObject``, is defined on the lower floor. The rest is internal.
"""

from typing import Final

API_VERSION: Final = 3
"""Raised when the interface gains something. A plug-in written for a lower version keeps working."""

PUBLIC_MODULES: Final = (
    "types",
    "paths",
    "masking",
    "data_warnings",
    "replication",
    "readers",
    "databases",
    "takeover",
    "metrics",
    "jobs",
    "requests",
    "handler",
    "operations",
    "commands",
    "testing",
)
