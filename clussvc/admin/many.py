"""Batches: many changes in one atomic log entry, for example from a program or to bring all groups online.

Each change is prepared by the same handler method as a single call, with the same role and argument checks, on the
configuration *as it will be* after the preceding changes. A resource can therefore be created in a group that is
created earlier in the batch. If any change is refused, the whole batch is refused and nothing is proposed. A concurrent
change can still make ``apply`` refuse the batch, also as a whole.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from typing import Any, Final, cast

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.paths.lost_disks import lost_disk_refusal
from clussvc.admin.checks.properties.change_effects import problem_notes
from clussvc.admin.checks.rights.lost_users import lost_user_refusal
from clussvc.admin.checks.rights.sharing import sharing_refusal
from clussvc.admin.checks.rights.violations import violation_refusal
from clussvc.admin.checks.storage.disks import OVERLAPS_TOPIC, second_user_refusal
from clussvc.admin.checks.storage.unprotected_disks import consent_refusal
from clussvc.admin.claims import claim_refusal
from clussvc.admin.views.requests import describe_request
from clussvc.admin.wire import CHANGES_MAX
from clussvc.api.requests import Change, Plain
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId
from clussvc.model.messages import Flag, Message, without_outcome
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.properties.listeners import LISTENERS_TOPIC
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.records import NOBODY, Author
from clussvc.model.reports import Report, bad_argument
from clussvc.model.resources.duties import DUTIES_TOPIC
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.security.secrets import masked_text
from clussvc.quorum.membership.self_fencing import SELF_FENCING_TOPIC
from clussvc.state.apply.entry import apply
from clussvc.state.resources.checkpoints import FORMER_TOPIC
from clussvc.state.updates import (
    AddDependency,
    AddPossibleOwner,
    Batch,
    CreateResource,
    DeleteResource,
    MoveResource,
    Proposal,
    RemoveDependency,
    SetAllOwners,
    SetResourceProperties,
    Update,
    flattened,
)
from clussvc.system.codec import encode_proposal
from clussvc.system.syscalls import wall_ms

_READ_ONLY_METHODS: Final = (
    "redactor",
    "view",
    "node_id",
    "packages",
    "installed_types",
    "type_faults",
    "call_hook",
    "value_problems",
    "claims",
    "check_config",
    "fence_agent",
    "keyed_digest",
    "certificate_ends",
    "round_trips_ms",
    "ask_balancer",
)
_READ_ONLY_TOPICS: Final = ("nlb", OVERLAPS_TOPIC, FORMER_TOPIC, LISTENERS_TOPIC, SELF_FENCING_TOPIC)
"""The node queries that a preview may send. That of self-fencing arms nothing."""
_MAY_CLAIM: Final = (CreateResource, SetResourceProperties, AddDependency, AddPossibleOwner, SetAllOwners, MoveResource)
_MAY_VIOLATE: Final = (*_MAY_CLAIM, RemoveDependency, DeleteResource)
_SUPPOSED_SECTORS: Final = 1 << 28
"""The size that a preview assumes for a quorum disk: enough for the largest log."""


class DryRun:
    """Cluster access that applies updates to a private copy of the configuration and collects them."""

    def __init__(self, access: ClusterAccess, *, restoring: bool = False) -> None:
        self._access = access
        # Leave out the recent requests: these updates are never proposed, and their ids would only displace real ones.
        self._config = replace(access.config(), recent={})
        self.restoring = restoring
        """True if the changes restore an earlier configuration. Validation errors in their values then become notes."""
        self.keeps_users = True
        """Whether a change that takes a program's user away is refused."""
        self.is_outcome = True
        """False for a phase of a deployment, in which a replaced resource still exists beside its successor."""
        self.rolling_back = False
        """True if the changes return to a revision. The cluster has accepted its values, so they are not new input."""
        self.updates: list[Update] = []
        self.notes: list[str] = []
        """Notes for the administrator about these changes."""
        self.risks: list[Risk] = []
        """The risks that the handlers of these changes and the resource types have named."""
        self._duty_answers: dict[str, dict[str, Any]] = {}

    def config(self) -> Config:
        """Return the configuration after the updates so far."""
        return self._config

    def execute(
        self,
        update: Update,
        *,
        request: RequestId | None = None,
        author: Author = NOBODY,
        timeout_ms: int | None = None,
    ) -> Report | None:
        """Apply the update to the copy and collect it, unless it is refused."""
        del request, author, timeout_ms
        proposal = Proposal(request=RequestId("ahead"), proposer=self._access.node_id(), at_ms=wall_ms(), update=update)
        applied = apply(self._config, proposal)
        if applied.refusal is None:
            self._config = replace(applied.config, recent={})
            # Some commands are batches themselves, and batches cannot be nested.
            self.updates += update.updates if isinstance(update, Batch) else [update]
        return applied.refusal

    def inquire(self, question: Mapping[str, Any], nodes: Collection[str] = ()) -> dict[str, Any]:
        """Query the nodes, but only once about the same duties: a batch may create a thousand tasks."""
        if question["topic"] != DUTIES_TOPIC:
            return dict(self._access.inquire(question, nodes))
        key = repr((question, nodes))
        if key not in self._duty_answers:
            self._duty_answers[key] = dict(self._access.inquire(question, nodes))
        return self._duty_answers[key]

    def __getattr__(self, name: str) -> Any:
        return getattr(self._access, name)


class WhatIfRun(DryRun):
    """A dry run for ``/whatif``. It simulates or refuses calls that would have a side effect."""

    def use_fence_device(self, device: FenceDevice, action: str, timeout_ms: int) -> None:
        """Allow only parameter validation, which contacts no device."""
        if action != "validate-all":
            raise self._refused()
        self._access.use_fence_device(device, action, timeout_ms)

    def choose_quorum(
        self, *, place: str, max_log_kb: int, hold_ms: int, erase: bool, claimed: Mapping[str, str]
    ) -> Quorum:
        """Return the quorum that would result if the disk is suitable, without opening it."""
        del erase, claimed
        present = self.config().quorum
        kind = {"majority": QuorumKind.MAJORITY, "local": QuorumKind.LOCAL}.get(place, QuorumKind.DISK)
        quorum = Quorum(kind=kind, generation=present.generation + 1)
        if not quorum.on_disk:
            return quorum
        if present.on_disk and place == present.device:
            return present
        self.notes.append("A preview does not examine the disk; the change is refused if it is unsuitable.")
        quorum = replace(quorum, device=masked_text(place), disk="0" * 16, sectors=_SUPPOSED_SECTORS)
        return replace(quorum, max_log_kb=max_log_kb or quorum.max_log_kb, hold_ms=max(0, hold_ms))

    def prepare_witness(self, path: str, token: str, *, force: bool, credential: str = "") -> None:
        """Assume that the witness is suitable, without writing to it."""
        del path, token, force
        what = "witness" if credential else "share"
        self.notes.append(f"A preview does not examine the {what}; the change is refused if it is unsuitable.")

    def inquire(self, question: Mapping[str, Any], nodes: Collection[str] = ()) -> dict[str, Any]:
        """Ask no node about a quorum disk or witness that was not prepared, and refuse most other queries."""
        if question["topic"] == DUTIES_TOPIC:
            return super().inquire(question, nodes)
        if question["topic"] in _READ_ONLY_TOPICS:
            return dict(self._access.inquire(question, nodes))
        if question["topic"] not in ("quorum-disk", "witness-marker"):
            raise self._refused()
        return {}

    def __getattr__(self, name: str) -> Any:
        if name not in _READ_ONLY_METHODS:
            raise self._refused()
        return getattr(self._access, name)

    def _refused(self) -> ClusterError:
        return ClusterError(
            "cannot-suppose",
            Message("This command does not support {option}; nothing was done.", option=Flag("dry-run")),
        )


def single_claim_refusal(access: ClusterAccess, update: Update, notes: list[str]) -> Report | None:
    """Refuse a change outside a batch that gives an object a second claim, or adds a violation."""
    parts = [*flattened(update)]
    if not any(isinstance(part, _MAY_VIOLATE) for part in parts):
        return None
    dry_run = DryRun(access)
    before = dry_run.config()
    dry_run.execute(update)
    after = dry_run.config()
    refusal = lost_user_refusal(before, after) or lost_disk_refusal(before, after)
    refusal = refusal or violation_refusal(access, before, after)
    if refusal or not any(isinstance(part, _MAY_CLAIM) for part in parts):
        return refusal
    refusal = claim_refusal(access, before, after, notes, complete=False) or sharing_refusal(before, after, notes)
    refusal = refusal or second_user_refusal(access, before, after, restoring=False)
    return refusal or consent_refusal(access, before, after)


def prepare(
    access: ClusterAccess,
    changes: list[Change],
    identifier: str,
    find: Callable[[ClusterAccess, str, str], Any],
    dry_run: DryRun | None = None,
) -> Batch | Report:
    """Return the batch for these changes, or the refusal of one of them.

    ``find(access, object, method)`` returns the handler method bound to that access, or None if there is no such
    change. ``identifier`` gives new objects the same ids when the request is retried. Raises
    ClusterError(``too-large``).
    """
    if not 1 <= len(changes) <= CHANGES_MAX:
        return bad_argument("Give 1 to {limit} changes at once, not {count}.", limit=CHANGES_MAX, count=len(changes))
    dry_run = dry_run or DryRun(access)
    before = dry_run.config()
    for position, (object_, method, args, kwargs) in enumerate(changes, start=1):
        call = find(cast("ClusterAccess", dry_run), object_, method)
        if call is None:
            return bad_argument(
                "Change {position}: there is no change {object}.{method}.",
                position=position,
                object=object_[:40],
                method=method[:40],
            )
        answer: Plain = call(f"{identifier}/{position}", *args, **kwargs)
        if "report" in answer:
            return _batch_refusal(answer["report"], f"{object_}.{method}", args, position, len(changes))
        dry_run.risks += map(Risk.from_plain, answer.get("risks", ()))
        dry_run.notes += [note for note in answer["notes"] if note not in dry_run.notes]
    if refusal := _refusal_of_result(access, before, dry_run.config(), dry_run):
        return refusal
    dry_run.notes += problem_notes(access, before, dry_run.config())
    batch = Batch(updates=tuple(dry_run.updates), whole=True)
    # Reject a batch that is too large for a log entry now, instead of after the proposal timeout.
    encode_proposal(Proposal(request=RequestId(identifier), proposer=access.node_id(), at_ms=0, update=batch))
    return batch


def _refusal_of_result(access: ClusterAccess, before: Config, after: Config, dry_run: DryRun) -> Report | None:
    """Judge the configuration that a batch produces. A restore is refused only for the quorum disk and users.

    Its other faults are risks.
    """
    if dry_run.keeps_users and (lost_user := lost_user_refusal(before, after)):
        return lost_user
    conflict = claim_refusal(access, before, after, dry_run.notes, complete=True)
    if dry_run.is_outcome:
        conflict = conflict or sharing_refusal(before, after, dry_run.notes, restoring=dry_run.restoring)
    violation = lost_disk_refusal(before, after) or violation_refusal(access, before, after)
    if not dry_run.restoring:
        refusal = conflict or violation or second_user_refusal(access, before, after, restoring=False)
        return refusal or consent_refusal(access, before, after)
    for refusal in filter(None, (conflict, violation, consent_refusal(access, before, after))):
        dry_run.risks.append(Risk.of(RiskKind.WEAKENS_PROTECTION, refusal.code, without_outcome(refusal.message)))
    return second_user_refusal(access, before, after, restoring=True)


def _batch_refusal(report: Plain, method: str, args: tuple[Any, ...], position: int, count: int) -> Report:
    """Turn the refusal of one change into that of the batch. Only its fields have the position, for programs."""
    refusal, name = Report.from_plain(report), args[0] if args and isinstance(args[0], str) else ""
    reason = refusal.message
    if name.casefold() not in reason.casefold():  # For the reader only: the sentence must name the object.
        reason = Message("Cannot {action}: {refusal}", action=describe_request(method, name), refusal=reason)
    message = Message("{refusal}", refusal=reason, change=method, subject=name, position=position, changes=count)
    return replace(refusal, message=message)
