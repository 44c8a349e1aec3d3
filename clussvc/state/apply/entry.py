"""The ``apply`` function, the only code that changes the replicated configuration.

Every node applies every entry of the replicated log in the same order, so all nodes have the same configuration at the
same index. ``apply`` reads no clock or file, never raises for a well-typed update, and never modifies its arguments.
The other modules of this package handle the individual updates. This module implements the common rules:

* An update whose request id was applied recently has no second effect and gets the same result (rule R1).
* A refused update changes nothing except the list of recent requests.
* The updates of a batch are applied in order and accepted or refused individually. The result of the batch is its first
  refusal. An atomic batch (``whole``) changes nothing if any update is refused.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from clussvc.model.config import Config
from clussvc.model.facts.changes.cluster import EventLimit, MoreEvents
from clussvc.model.hot_values import replace
from clussvc.model.ids import ClusterId, NodeId, RequestId
from clussvc.model.levels import LEVEL_MIN
from clussvc.model.outages.outage import Outage, ServiceChange
from clussvc.model.records import NOBODY, RECORDS_PER_ENTRY_MAX, Record
from clussvc.model.reports import Report, object_exists
from clussvc.model.settings import RECENT_REQUESTS_MAX
from clussvc.state.apply import cluster
from clussvc.state.apply.constraints import enforce_constraints
from clussvc.state.apply.farm_events import farm_events
from clussvc.state.apply.handlers import handle
from clussvc.state.apply.network import networks
from clussvc.state.apply.network.cluster_address import with_cluster_address
from clussvc.state.apply.network.outages import cut_off_events
from clussvc.state.apply.outages.recorder import record_outages
from clussvc.state.audit_trail import number_changes, with_audit_details
from clussvc.state.autonomy.switching import enforce_autonomy
from clussvc.state.checks.names import with_existing_name
from clussvc.state.instances import with_instances
from clussvc.state.recent_requests import recent_refusal, stored_refusal
from clussvc.state.refusals import batch_too_long, nested_batch, no_cluster, quorum_in_batch
from clussvc.state.result import Accepted, Result
from clussvc.state.stops import with_tombstones
from clussvc.state.updates import (
    Batch,
    CreateCluster,
    Proposal,
    RecordUndo,
    ReportStates,
    SetQuorum,
    SetResourceProperties,
    Update,
)

BATCH_UPDATES_MAX = 2_000
"""The maximum number of updates in a batch. A longer batch is refused entirely."""

Step = Callable[[Config, Update, Proposal], Result]

_EMPTY_CONFIG = Config(cluster=ClusterId(""), name="")
"""The state before the first log entry. It accepts only CreateCluster."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Applied:
    """The result of applying a proposal.

    ``config`` is the same object as before if nothing changed. ``records`` are the events for the history, in order.
    """

    config: Config
    refusal: Report | None
    records: tuple[Record, ...] = ()
    outages: tuple[Outage, ...] = ()
    """The rows of the outage table that the entry adds, replaces or withdraws."""
    service_changes: tuple[ServiceChange, ...] = ()
    updates: tuple[Update, ...] = field(default=(), compare=False)
    """The updates that were accepted."""


def cluster_exists(config: Config | None) -> bool:
    """Return whether a CreateCluster update has been accepted."""
    return config is not None and config.cluster != ""


def apply(config: Config | None, proposal: Proposal) -> Applied:
    """Apply one entry of the replicated log. If ``config`` is None, only CreateCluster is accepted.

    If that is refused too, the result holds a configuration without a cluster (see :func:`cluster_exists`) that records
    the request id.
    """
    assert config is None or config.level >= LEVEL_MIN or not cluster_exists(config), "a migration converts it first"
    applied = apply_with(apply_update, config, proposal)
    if not applied.updates:
        return applied
    ledger, outages, service_changes = record_outages(
        config or _EMPTY_CONFIG, applied.config, proposal, applied.updates
    )
    after = applied.config if ledger is applied.config.outages else replace(applied.config, outages=ledger)
    return replace(applied, config=after, outages=outages, service_changes=service_changes)


def apply_with(step: Step, config: Config | None, proposal: Proposal) -> Applied:
    """Apply an entry by the common rules, and each of its updates with ``step``. This records no outages."""
    before = config if config is not None else _EMPTY_CONFIG
    if proposal.request in before.recent:
        return Applied(config=before, refusal=recent_refusal(before, proposal.request))
    after, refusal, records, accepted = _apply_all(step, before, proposal)
    refusal = refusal and with_existing_name(after, refusal)
    stored = refusal and stored_refusal(refusal)
    changes = number_changes(records, before.changes)
    return Applied(
        config=replace(after, recent=_remember(before, proposal.request, stored), changes=changes),
        refusal=refusal,
        records=bounded_records(records),
        updates=tuple(accepted),
    )


def config_after(config: Config, update: Update, proposer: NodeId, at_ms: int) -> Config:
    """Return the configuration that an update would produce, without the ids of recent requests."""
    proposal = Proposal(request=RequestId("trial"), proposer=proposer, at_ms=at_ms, update=update)
    return apply_with(apply_update, replace(config, recent={}), proposal).config


def _apply_all(
    step: Step, config: Config, proposal: Proposal
) -> tuple[Config, Report | None, list[Record], list[Update]]:
    update = proposal.update
    if not isinstance(update, Batch):
        updates: tuple[Update, ...] = (update,)
    elif len(update.updates) > BATCH_UPDATES_MAX:
        return config, batch_too_long(len(update.updates), BATCH_UPDATES_MAX), [], []
    else:
        updates = update.updates
    refusal: Report | None = None
    records: list[Record] = []
    accepted: list[Update] = []
    before, undone = config, 0
    for each in updates:
        undone = each.event if isinstance(each, RecordUndo) else undone
        if len(updates) > 1 and isinstance(each, SetQuorum) and each.quorum is not None:
            # Refuse a quorum change inside a batch: the old quorum would have decided the updates that follow it.
            result: Result = quorum_in_batch()
        else:
            result = step(config, each, proposal)
        if isinstance(result, Accepted):
            if proposal.author != NOBODY or isinstance(each, SetResourceProperties):
                records += with_audit_details(config, result.config, result.records, proposal.author, undone)
            else:
                records += result.records
            config = result.config
            accepted.append(each)
        elif refusal is None:
            refusal = result
    if refusal is not None and isinstance(update, Batch) and update.whole:
        return before, refusal, [], []
    return config, refusal, records, accepted


def _remember(config: Config, request: RequestId, refusal: Report | None) -> dict[RequestId, Report | None]:
    # Unlike dict(), copy() stays a plain memory copy after the oldest key has been deleted.
    recent = config.recent.copy() if isinstance(config.recent, dict) else dict(config.recent)
    while len(recent) >= RECENT_REQUESTS_MAX:
        del recent[next(iter(recent))]
    recent[request] = refusal
    return recent


def bounded_records(records: list[Record]) -> tuple[Record, ...]:
    """Limit the records to RECORDS_PER_ENTRY_MAX. The last record gives the number omitted."""
    if len(records) <= RECORDS_PER_ENTRY_MAX:
        return tuple(records)
    kept = records[: RECORDS_PER_ENTRY_MAX - 1]
    count = len(records) - len(kept)
    return (
        *kept,
        Record(
            name="cluster.more",
            message=MoreEvents(omitted=count),
            kind="cluster",
            object="",
            because=EventLimit(limit=RECORDS_PER_ENTRY_MAX),
        ),
    )


def apply_update(config: Config, update: Update, proposal: Proposal) -> Result:
    """Apply one update that is not a batch."""
    if isinstance(update, Batch):
        return nested_batch()
    if isinstance(update, CreateCluster):
        if cluster_exists(config):
            return object_exists("cluster", config.name)
        return with_cluster_address(cluster.create_cluster(proposal.request, update), update, proposal.at_ms)
    if not cluster_exists(config):
        return no_cluster()
    result = handle(config, update, proposal.at_ms)
    if isinstance(result, Accepted):
        result = enforce_autonomy(config, with_consequences(config, result, update), update)
    return enforce_constraints(config, result, update, proposal.at_ms) if isinstance(result, Accepted) else result


def with_consequences(config: Config, result: Accepted, update: Update) -> Accepted:
    """Complete a handler's result with instances, tombstones, and the events of networks and farms."""
    after = result.config
    if _may_change_instances(config, after, update):
        after, instance_records = with_instances(after, config)
        after = with_tombstones(config, after)
        result = Accepted(config=after, records=(*result.records, *instance_records))
    if after.nodes is not config.nodes or after.networks is not config.networks:
        of_networks = (*networks.network_events(config, after), *cut_off_events(config, after, update))
        result = replace(result, records=(*result.records, *of_networks))
    if of_farms := farm_events(config, after, update):
        result = replace(result, records=(*result.records, *of_farms))
    return result


def _may_change_instances(before: Config, after: Config, update: Update) -> bool:
    """Return whether instances must be reconciled. The frequent state reports never affect them."""
    if isinstance(update, ReportStates):
        return False
    return (
        after.groups is not before.groups or after.resources is not before.resources or after.nodes is not before.nodes
    )
