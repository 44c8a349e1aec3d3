"""A subscriber: ``client.py python|http TARGET CURSOR`` prints each event as JSON, with the time of its arrival."""

from __future__ import annotations

import contextlib
import http.client
import json
import ssl
import sys
import time
from collections.abc import Iterator, Mapping
from typing import Any

from clussvc.admin.client import certificate_folder, connect


def _server_sent(host: str, cursor: int) -> Iterator[Mapping[str, Any]]:
    """Read the HTTP stream as a browser does: without a read timeout, and resuming after every error."""
    directory = certificate_folder("")
    context = ssl.create_default_context(cafile=directory / "ca.pem")
    context.load_cert_chain(directory / "certificate.pem", directory / "key.pem")
    retry_s = 1.0
    while True:
        connection = http.client.HTTPSConnection(host, 3345, context=context)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("GET", "/api/v1/events", headers={"Last-Event-ID": str(cursor)})
            for line in connection.getresponse():
                field, _, value = line.decode().partition(": ")
                if field == "retry":
                    retry_s = int(value) / 1_000
                elif field == "data" and "cursor" in json.loads(value):
                    event = json.loads(value)
                    cursor = event["cursor"]
                    yield event
        time.sleep(retry_s)


def main() -> None:
    kind, target, cursor = sys.argv[1:]
    events = _server_sent(target, int(cursor)) if kind == "http" else connect(target).follow(int(cursor))
    for event in events:
        print(json.dumps({**event, "arrived_ms": time.time_ns() // 1_000_000}), flush=True)


if __name__ == "__main__":
    main()
