"""Protocol constants shared by the API client and server: limits, and the answer format.

An answer is always a mapping: ``{"ok": value, "notes": [...]}`` or ``{"report": {...}}``. Refusals are sent as values,
unchanged. Pyro5 never carries our exceptions, so the client does not have to rebuild any from text.
"""

from __future__ import annotations

SERIALIZER = "json"
SERIALIZER_ID = 3
"""Pyro5's id for JSON. Messages of other serializers are never decoded."""

MESSAGE_BYTES_MAX = 4 * 1024 * 1024
"""Limit in either direction. The status of 8000 resources is about 2 MiB."""

DEFAULT_SOCKET = "/run/clussvc/admin.sock"
DEFAULT_PORT = 3344
"""The default port for remote administration; the node configuration file can override it."""
POLL_WAIT_MS_MAX = 30_000
"""The maximum wait of an event poll."""
POLL_EVENTS_MAX = 1_000

CHANGES_MAX = 500
"""Limit for one ``Cluster.change_many``. Applying an entry blocks the Raft log: this many changes take about 90 ms with
a thousand resources in the cluster, and followers start an election after 300 ms.
"""
