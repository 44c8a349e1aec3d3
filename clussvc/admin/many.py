"""Many changes in one step of the log: for those who configure by program, or bring a whole cluster online.

Each change of the list is prepared by the same servant method that a single one would call, with the same check of the
caller's role and of its arguments, on the configuration *as it will be* after the changes before it. So a resource may
be created in a group that stands earlier in the list. What any of them would be refused for refuses the whole list, and
nothing is proposed. What somebody else changes at the same moment can still have the log refuse the list, as a whole
too; below functional level 1 it refuses single ones, and says so for the first of them.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final, cast

from clussvc.admin.dto import Plain
from clussvc.admin.wire import CHANGES_MAX
from clussvc.codec import encode_proposal
from clussvc.global_update.apply import apply
from clussvc.global_update.update import Batch, Proposal, Update
from clussvc.model.config import Config, FenceDevice
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId
from clussvc.model.records import NOBODY, Author
from clussvc.model.reports import Report, bad_argument
from clussvc.ports import ClusterAccess

Change = tuple[str, str, list[Any], dict[str, Any]]
"""Object, method, arguments, arguments by name; the request id, which comes first otherwise, is left out."""


_READING: Final = (
    "redactor",
    "view",
    "node_id",
    "installed_types",
    "value_problems",
    "check_config",
    "fence_agent",
    "certificate_ends",
    "round_trips_ms",
)


class Ahead:
    """A way into the cluster on which changes are only thought: each sees what those before it would have done."""

    def __init__(self, access: ClusterAccess, *, restoring: bool = False) -> None:
        self._access = access
        # What is proposed here was not proposed to anybody, and its ids would only fill the memory of the real ones.
        self._config = replace(access.config(), recent={})
        self.restoring = restoring
        """The changes bring back an earlier configuration, so objections to their values are only notes."""
        self.updates: list[Update] = []
        self.notes: list[str] = []
        """What the administrator should know of these changes."""

    def config(self) -> Config:
        """The configuration as it will be."""
        return self._config

    def execute(
        self, update: Update, *, request: RequestId | None = None, author: Author = NOBODY, timeout_ms: int = 0
    ) -> Report | None:
        """Apply in thought and keep the update, unless it would be refused."""
        del request, author, timeout_ms
        proposal = Proposal(
            request=RequestId("ahead"),
            proposer=self._access.node_id(),
            at_ms=time.time_ns() // 1_000_000,
            update=update,
        )
        applied = apply(self._config, proposal)
        if applied.refusal is None:
            self._config = replace(applied.config, recent={})
            # Some commands are several updates themselves, and a batch holds no other one.
            self.updates += update.updates if isinstance(update, Batch) else [update]
        return applied.refusal

    def __getattr__(self, name: str) -> Any:
        return getattr(self._access, name)


class Supposed(Ahead):
    """The same for changes that nobody wants yet: what would do something before it is proposed is refused."""

    def use_fence_device(self, device: FenceDevice, action: str, timeout_ms: int) -> None:
        """Agents may look at their parameters, which reaches no machine."""
        if action != "validate-all":
            raise self._refused()
        self._access.use_fence_device(device, action, timeout_ms)

    def __getattr__(self, name: str) -> Any:
        if name not in _READING:
            raise self._refused()
        return getattr(self._access, name)

    def _refused(self) -> ClusterError:
        return ClusterError("cannot-suppose", "This command does not support /whatif; nothing was done.")


def prepare(
    access: ClusterAccess,
    changes: list[Change],
    identifier: str,
    find: Callable[[ClusterAccess, str, str], Any],
    ahead: Ahead | None = None,
) -> Batch | Report:
    """The batch for these changes, or why one of them cannot be made.

    ``find(access, object, method)`` is the bound method of a servant on that access, or None when there is no such
    change. ``identifier`` makes the identifiers of new objects the same ones if the request is repeated. Raises
    ClusterError(``too-large``).
    """
    if not 1 <= len(changes) <= CHANGES_MAX:
        return bad_argument(f"Give 1 to {CHANGES_MAX} changes at once, not {len(changes)}.")
    ahead = ahead or Ahead(access)
    for position, (object_, method, args, kwargs) in enumerate(changes, start=1):
        call = find(cast("ClusterAccess", ahead), object_, method)
        if call is None:
            return bad_argument(f"Change {position}: there is no change {object_[:40]}.{method[:40]}.")
        answer: Plain = call(f"{identifier}/{position}", *args, **kwargs)
        if "report" in answer:
            return _which(answer["report"], position, f"{object_}.{method}", args)
        ahead.notes += [note for note in answer["notes"] if note not in ahead.notes]
    batch = Batch(updates=tuple(ahead.updates), whole=access.config().level >= 1)
    # What is too long for an entry of the log is said now, and not after the time that a proposal may take.
    encode_proposal(Proposal(request=RequestId(identifier), proposer=access.node_id(), at_ms=0, update=batch))
    return batch


def _which(report: Plain, position: int, what: str, args: list[Any]) -> Report:
    """The refusal of one change, as that of the list."""
    about = f" {args[0][:60]!r}" if args and isinstance(args[0], str) else ""
    message = f"Change {position} ({what}{about}) would be refused, so none was made: {report['message']}"
    return Report(code=report["code"], status=report["status"], message=message)
