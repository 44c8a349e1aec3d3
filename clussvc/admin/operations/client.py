"""Operations for commands and programs.

Every function raises CommandRefused or ClusterError, as the client does. An operation that has started and failed
raises nothing: its row has the ``error``.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Callable, Collection, Iterator
from typing import TYPE_CHECKING, Any, Final, cast

from clussvc import api
from clussvc.admin.client import ClusterClient, CommandRefused
from clussvc.admin.connecting.endpoints import RECONNECT_S
from clussvc.admin.operations.in_client import ClientConnection, ClientDriver
from clussvc.api.engine import planning
from clussvc.api.engine.arguments import PACKED_BYTES_MAX, pack
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.kind import kind_of
from clussvc.api.engine.rows import operation_row
from clussvc.api.requests import Plain, Start, StartType, declaration_of, plain
from clussvc.model.security.risks import Risk, RiskKind

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationPreview, OperationRow

POLL_S: Final = 5.0
"""The length of one long poll."""
PAUSE_S: Final = 0.05


def perform(
    client: ClusterClient,
    start: Start,
    *,
    reason: str = "",
    accept: Collection[str] = (),
    request_id: str | None = None,
    limit_s: float | None = None,
    in_client: bool = False,
    show: Callable[[str], None] = lambda _: None,
    started: Callable[[OperationRow], None] = lambda _: None,
    until: Callable[[OperationRow], bool] = lambda _: False,
) -> OperationRow:
    """Start an operation, pass its progress sentences to ``show``, and return it when it ends or after ``limit_s``.

    ``started`` is called once the service has the operation. It then continues whatever happens to this process. With
    ``in_client``, this process runs the steps instead, and returns only at their end; see :func:`fits_into_log`.
    """
    if not in_client:
        row = client.send(start, request_id=request_id, reason=reason, accept=accept)
        started(row)
        return follow(client, row, limit_s=limit_s, show=show, until=until)
    declared, arguments = _parts(start)
    with as_refusal():
        operation = planning.new_operation(
            ClientConnection(client), kind_of(declared), arguments, lambda _: None, accepted=accept, in_client=True
        )
    return operation_row(ClientDriver(client, operation, reason or operation.description, show).run())


def preview(client: ClusterClient, start: Start) -> OperationPreview:
    """Return what an operation would do, with its risks. It is refused if its start would be."""
    return client.send(api.operation.preview(start))


def risks_of(planned: OperationPreview) -> list[Risk]:
    """Return the risks of a preview. A node of the previous release sends only their sentences."""
    if "risk_details" in planned:
        return [*map(Risk.from_plain, planned["risk_details"])]
    return [Risk.of(RiskKind.LOSES_DATA, "operation", text) for text in planned["risks"]]


def follow(
    client: ClusterClient,
    row: OperationRow,
    *,
    limit_s: float | None = None,
    show: Callable[[str], None],
    until: Callable[[OperationRow], bool] = lambda _: False,
) -> OperationRow:
    """Show the progress of an operation until it ends, ``limit_s`` has passed or ``until`` is true of it.

    A lost connection is opened again.
    """
    until_s = math.inf if limit_s is None else time.monotonic() + limit_s
    connection = ClientConnection(client, RECONNECT_S if limit_s is None else min(limit_s, RECONNECT_S))
    notes, shown = [*client.notes], 0
    while True:
        unseen = row["line_count"] - shown
        for line in row["lines"][-unseen:] if unseen > 0 else ():
            show(line)
        shown = row["line_count"]
        left_s = until_s - time.monotonic()
        if until(row) or row["ended"] or left_s <= 0:
            client.notes[:] = notes  # The new ones describe moments that have passed.
            return row
        with as_refusal():
            latest = connection.call(api.operation.wait(row["number"], int(min(left_s, POLL_S) * 1000), row["version"]))
        if latest["version"] <= row["version"]:
            time.sleep(PAUSE_S)  # A service that is shutting down answers at once.
        # Another node may lag behind the one that answered before.
        row = latest if latest["version"] >= row["version"] else row


def fits_into_log(start: Start) -> bool:
    """Return whether the service can store the arguments of a start."""
    return len(pack(_parts(start)[1])) <= PACKED_BYTES_MAX


@contextlib.contextmanager
def as_refusal() -> Iterator[None]:
    """Raise the failure of a plan or a wait as CommandRefused."""
    try:
        yield
    except Failed as failed:
        raise CommandRefused(failed.report) from failed


def _parts(start: Start) -> tuple[StartType[Any], Plain]:
    declared = cast("StartType[Any]", declaration_of(start))
    given = dict(zip(declared.parameters, start.args, strict=False)) | start.kwargs
    return declared, plain(declared.defaults | given)
