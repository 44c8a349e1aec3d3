"""The one function that changes the replicated configuration.

Every node applies every entry of the log with it, in the same order, and so all have the same configuration at the same
index. It reads no clock and no file, never raises for a well-typed update, and never changes its arguments. What an
update does is told in the ``apply_*`` modules, one idea each; this module holds what is common to all:

* an update whose request id was applied lately has no second effect and gets the same answer again (rule R1);
* a refused update changes nothing but that memory;
* a batch is applied in order, each update accepted or refused by itself; the answer to the batch is its first refusal.
  One that is to be made as a whole changes nothing then.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from clussvc.global_update import (
    apply_cluster,
    apply_network,
)
from clussvc.global_update.authorship import authored, numbered
from clussvc.global_update.handlers import handle
from clussvc.global_update.instances import with_instances
from clussvc.global_update.outcome import Done, Result
from clussvc.global_update.refusals import batch_too_long, no_cluster, quorum_in_batch, request_in_batch
from clussvc.global_update.update import (
    Batch,
    FoundCluster,
    Proposal,
    ReportStates,
    SetQuorum,
    SetResourceProperties,
    Update,
)
from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, RequestId
from clussvc.model.records import NOBODY, RECORDS_PER_ENTRY_MAX, Record
from clussvc.model.reports import Report, object_exists
from clussvc.model.settings import RECENT_REQUESTS_MAX

BATCH_UPDATES_MAX = 2_000
"""Updates in one batch; a longer one is refused as a whole."""

_NOTHING = Config(cluster=ClusterId(""), name="")
"""What a log starts from. Only FoundCluster is accepted here."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Applied:
    """What applying a proposal led to.

    ``config`` is the same object as before if nothing at all changed. ``records`` are for the event history, in order.
    """

    config: Config
    refusal: Report | None
    records: tuple[Record, ...] = ()


def founded(config: Config | None) -> bool:
    """Whether there is a cluster: some FoundCluster was accepted."""
    return config is not None and config.cluster != ""


def apply(config: Config | None, proposal: Proposal) -> Applied:
    """Apply one entry of the log. ``config`` None: nothing was applied yet, and only FoundCluster is accepted.

    If even that is refused, the answer holds a configuration without a cluster (see :func:`founded`), which remembers
    the request.
    """
    before = config if config is not None else _NOTHING
    if proposal.request in before.recent:
        return Applied(config=before, refusal=before.recent[proposal.request])
    after, refusal, records = _apply_all(before, proposal)
    changes = numbered(records, before.changes)
    return Applied(
        config=replace(after, recent=_remember(before, proposal.request, refusal), changes=changes),
        refusal=refusal,
        records=_bounded(records),
    )


def _apply_all(config: Config, proposal: Proposal) -> tuple[Config, Report | None, list[Record]]:
    update = proposal.update
    if not isinstance(update, Batch):
        updates: tuple[Update, ...] = (update,)
    elif len(update.updates) > BATCH_UPDATES_MAX:
        return config, batch_too_long(len(update.updates), BATCH_UPDATES_MAX), []
    else:
        updates = update.updates
    refusal: Report | None = None
    records: list[Record] = []
    before = config
    for each in updates:
        if len(updates) > 1 and isinstance(each, SetQuorum) and each.quorum is not None:
            # What came behind it would have been decided by the quorum that is left.
            result: Result = quorum_in_batch()
        else:
            result = _apply_one(config, each, proposal)
        if isinstance(result, Done):
            if config.level >= 1 and (proposal.author != NOBODY or isinstance(each, SetResourceProperties)):
                records += authored(config, result.config, result.records, proposal.author)
            else:
                records += result.records
            config = result.config
        elif refusal is None:
            refusal = result
    if refusal is not None and isinstance(update, Batch) and update.whole:
        return before, refusal, []
    return config, refusal, records


def _remember(config: Config, request: RequestId, refusal: Report | None) -> dict[RequestId, Report | None]:
    recent = dict(config.recent)
    while len(recent) >= RECENT_REQUESTS_MAX:
        del recent[next(iter(recent))]
    recent[request] = refusal
    return recent


def _bounded(records: list[Record]) -> tuple[Record, ...]:
    """At most as many records as an entry has places; the last one counts those that found none."""
    if len(records) <= RECORDS_PER_ENTRY_MAX:
        return tuple(records)
    kept = records[: RECORDS_PER_ENTRY_MAX - 1]
    count = len(records) - len(kept)
    return (
        *kept,
        Record(
            name="cluster.more",
            message=f"{count} more things happened in the same step.",
            kind="cluster",
            object="",
            because=f"a step has at most {RECORDS_PER_ENTRY_MAX} records",
        ),
    )


def _apply_one(config: Config, update: Update, proposal: Proposal) -> Result:
    """One update that is not a batch."""
    if isinstance(update, Batch):
        return request_in_batch()
    if isinstance(update, FoundCluster):
        if founded(config):
            return object_exists("cluster", config.name)
        return apply_cluster.found_cluster(proposal.request, update)
    if not founded(config):
        return no_cluster()
    result = handle(config, update, proposal.at_ms)
    if not isinstance(result, Done):
        return result
    after = result.config
    if _may_change_instances(config, after, update):
        after, told = with_instances(after, config)
        result = Done(config=after, records=(*result.records, *told))
    if after.nodes is not config.nodes or after.networks is not config.networks:
        result = replace(result, records=(*result.records, *apply_network.told(config, after)))
    return result


def _may_change_instances(before: Config, after: Config, update: Update) -> bool:
    """Whether parallel groups have to be looked at. States, which are reported all the time, change nothing of them."""
    if isinstance(update, ReportStates):
        return False
    return (
        after.groups is not before.groups or after.resources is not before.resources or after.nodes is not before.nodes
    )
