"""The problems of a replicated database that follow from its configuration."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from typing import Final

from clussvc.model.operations import Operation
from clussvc.model.resources.traits import ADDRESS_KIND
from clussvc.model.suggestions import advice, command
from clussvc.resources.types.postgresql.operations.remedies import how_to_finish, is_rollback, verb_of
from clussvc.state.hooks.results import ResourceProblem
from clussvc.state.hooks.views import ResourceView
from clussvc.state.resources.addresses import address_of, parse_address

OPERATIONS: Final = {
    "State.Restore": ("restore", "restore", "--undo"),
    "State.Upgrade": ("upgrade", "upgrade", "--rollback"),
    "State.Adoption": ("adoption", "adopt", "--rollback"),
}
"""For each property of the replica that records a phase: the operation, its command, and the option that reverts it."""


def database_problems(replica: ResourceView) -> Iterator[ResourceProblem]:
    """Yield the problems of the database that has these replicas."""
    for primary in replica.primaries():
        yield from _address_problems(replica, primary)
        yield from _unfinished_operations(replica, primary)


def _address_problems(replica: ResourceView, primary: ResourceView) -> Iterator[ResourceProblem]:
    """Report that the replicas connect to an address which the primary does not have, also while that still works."""
    address = _closest_address(replica, primary)
    if address is None:
        return
    wanted, configured = replica.text("LeaderAddress"), address.text("Address")
    is_pending = address.awaits_restart("Address")
    if address_of(address) != parse_address(wanted):
        cause = f"the LeaderAddress of {replica.name} is {wanted}, but the Address of {address.name} is {configured}"
        change = command("resource", "set", replica.name, f"LeaderAddress={configured}")
        remedy = (
            f"The database cannot fail over while they differ. Change the Address of {address.name}, or run: {change}"
        )
        if is_pending:
            remedy = address.restart_advice(f"{remedy}. Then apply the address:")
        code = "primary-address-mismatch"
    elif is_pending:
        cause = f"the replicas have the new Address of {address.name}, which still runs with the previous one"
        code = "primary-address-pending"
        remedy = address.restart_advice("Apply the address:")
    else:
        return
    yield ResourceProblem(
        code=code,
        resource=primary.name,
        summary=f"{primary.group} and its replicas disagree on the address of the primary",
        cause=cause,
        remedy=remedy,
        stops_replication=not is_pending,  # Until the restart, the replicas use the node's address.
    )


def _closest_address(replica: ResourceView, primary: ResourceView) -> ResourceView | None:
    """Return the address in the primary's group that best matches LeaderAddress.

    There is none if LeaderAddress is a host name, or if the addresses of the group are not known.
    """
    wanted = parse_address(replica.text("LeaderAddress"))
    ranks = {}
    for resource in primary.cluster.resources(ADDRESS_KIND, group=primary.group):
        own = address_of(resource)
        if own is None or wanted is None:
            return None
        ranks[resource] = (own != wanted, own.version != wanted.version, not primary.depends_on(resource))
    return min(ranks, key=ranks.__getitem__, default=None)


def _unfinished_operations(replica: ResourceView, primary: ResourceView) -> Iterator[ResourceProblem]:
    """Report a restore, upgrade or adoption that has begun and not finished."""
    group = primary.group
    for name, (operation, verb, back) in OPERATIONS.items():
        record = {"phase": "done"}
        with contextlib.suppress(ValueError, KeyError, TypeError):
            record |= json.loads(str(replica.stored[name]))
        if record["phase"] == "done" or (operation, record["phase"]) == ("adoption", "rollback"):  # Its final phase.
            continue
        latest = next((known for known in replica.cluster.operations(group) if verb_of(known.kind) == verb), None)
        is_reverting = bool(record.get("back")) or (latest is not None and is_rollback(latest.kind))
        cause, next_step = _explain(latest, command("postgresql", verb, group, back), is_reverting=is_reverting)
        yield ResourceProblem(
            code="operation-unfinished",
            failed=not primary.online,
            resource=primary.name,
            whole_group=True,
            summary=f"the {'rollback of the ' if is_reverting else ''}{operation} of {group} has not finished",
            cause=cause,
            remedy=f"Do not force a promotion or move any data. {next_step}",
        )


def _explain(latest: Operation | None, rollback: str, *, is_reverting: bool) -> tuple[str, str]:
    """Return the cause and the remedy, from the latest operation if that accounts for the phase."""
    if latest is not None and not latest.ended:
        cause = f"operation {latest.number} is {latest.status.value.replace('-', ' ')}"
        return cause, advice("Follow it:", "operation wait", number=str(latest.number))
    cause = "its command is still running, or was interrupted"
    remedy = f"If the command has ended, repeat it, or go back: {rollback}"
    if latest is not None and latest.progress.error is not None:
        cause = f"operation {latest.number} has ended early: {latest.progress.error.message.rstrip('.')}"
        if is_reverting == is_rollback(latest.kind):
            remedy = how_to_finish(latest.kind, json.loads(latest.arguments))
            return cause, f"{remedy} Dismissing the operation does not end this problem."
    return cause, f"Repeat the rollback: {rollback}" if is_reverting else remedy
