"""The event history as a stream of server-sent events (SSE).

An event's id is its cursor, which is the same on every node, so a client can resume anywhere with ``Last-Event-ID``.
The service checks the credential in every poll, so a stream ends when it is revoked or expires.
"""

from __future__ import annotations

import json
from collections.abc import Generator, Mapping
from typing import Annotated, Any, Final, Literal

import falcon
import msgspec

from clussvc import api
from clussvc.admin.client import ClusterClient, CommandRefused, at_level
from clussvc.model.errors import ClusterError
from clussvc.model.records import Selection
from cluster_cli.console.slots import Slots
from cluster_cli.http_api.callers import Client, Service
from cluster_cli.http_api.errors import from_service
from cluster_cli.http_api.routes import BASE, converted
from cluster_cli.inputs.event_filters import check_names

PATH: Final = f"{BASE}/events"
POLL_MS: Final = 1_000
"""The longest silence, so that a client can detect a dead node by a short read timeout."""
RETRY_MS: Final = 500
"""How soon a client should reconnect. Browsers wait 3 s or more by default."""
POLLS_WITHOUT_QUORUM_MAX: Final = 2
"""After so many empty polls in a row on a node without quorum, the stream ends, so that its client tries another."""
EVENTS_PER_POLL: Final = 200


class StreamParameters(msgspec.Struct, forbid_unknown_fields=True):
    """The query parameters of a stream."""

    after: Annotated[
        int, msgspec.Meta(ge=-1, lt=2**53, description="A cursor; 0 for all events, -1 for new ones.")
    ] = -1
    object: Annotated[str, msgspec.Meta(min_length=1, description="Only events about this object.")] | None = None
    kind: Annotated[str, msgspec.Meta(description="A kind of object, or an event name such as group.moved.")] = ""
    level: Annotated[
        Literal["information", "warning", "error"], msgspec.Meta(description="Only events of at least this severity.")
    ] = "information"


class EventStream:
    """The resource that serves streams."""

    def __init__(self, service: Service) -> None:
        self._service = service
        self._slots = Slots(total=16, per_holder=8, wait_s=0)

    def on_get(self, request: falcon.Request, response: falcon.Response) -> None:
        """Start a stream. On a reconnect the header takes precedence, because the URL is still the first one."""
        client = self._service.authenticate(request)
        given = dict(request.params)
        if last_id := request.get_header("Last-Event-ID"):
            given["after"] = last_id
        wanted = converted(given, StreamParameters, "events", strict=False)
        stream = self._stream(client, wanted, resumes=bool(last_id))
        next(stream)
        response.content_type = "text/event-stream"
        response.set_header("X-Accel-Buffering", "no")  # By default nginx holds a response back.
        response.stream = stream

    def _stream(self, client: Client, wanted: StreamParameters, *, resumes: bool) -> Generator[bytes]:
        """Yield nothing once the stream is open, and then its messages. Errors before that get an HTTP status."""
        only = Selection(object=wanted.object or "", kind=wanted.kind, level=wanted.level)
        with self._slots.held_by(client.who), self._service.connected(client.behalf) as connection:
            if not resumes:  # The object may have been deleted since the stream began.
                check_names(connection.send, only.kind, only.object)
            cursor = wanted.after if wanted.after >= 0 else connection.send(api.event_stream.newest(1))["cursor"]
            yield b""
            try:
                yield from _follow(connection, cursor, only)
            except (CommandRefused, ClusterError) as problem:
                yield _message("event: error", from_service(problem).body)


def _follow(connection: ClusterClient, cursor: int, only: Selection) -> Generator[bytes]:
    # An id without data moves the client's position, but is not an event.
    yield f"id: {cursor}\nretry: {RETRY_MS}\n\n".encode()
    polls_without_quorum = 0
    while polls_without_quorum < POLLS_WITHOUT_QUORUM_MAX:
        page = connection.send(api.event_stream.poll(cursor, EVENTS_PER_POLL, POLL_MS, only))
        if page["lost"]:
            yield _message("event: lost", {"after": cursor})
        for event in at_level(page["events"], only.level):
            yield _message(f"id: {event['cursor']}", event)
        cursor = page["cursor"]
        yield f"id: {cursor}\n\n".encode()
        is_current = page["events"] or page["holds_quorum"]
        polls_without_quorum = 0 if is_current else polls_without_quorum + 1
    raise ClusterError("no-quorum", "This node has no quorum and receives no events. Resume on another node.")


def _message(head: str, data: Mapping[str, Any]) -> bytes:
    return f"{head}\ndata: {json.dumps(data)}\n\n".encode()
