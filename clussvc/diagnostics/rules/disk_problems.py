"""Problems of the disks that hold the nodes' data directories."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.rules.subjects import of_node
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.problems import Problem
from clussvc.model.states import HealthFault
from clussvc.model.user_input.phrases import joined


def disk_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report each node whose data directory cannot be written, hangs or is slow."""
    config, disks = snapshot.config, snapshot.view.disks
    for node in config.nodes.values():
        name, fault = node.name, disks.faults.get(node.id)
        problem = of_node(name)
        own_error = disks.own_error if node.id == snapshot.view.node else ""
        effect = "groups keep running" if disks.shortage else "it takes no groups"
        if fault is HealthFault.UNWRITABLE:
            if disks.shortage and not config.quorum.on_disk:
                effect += ", but changes are refused"
            yield problem(
                code="disk-full",
                summary=f"the data directory of {name} is full or read-only",
                cause="; ".join(filter(None, (own_error, effect))),
                next_step=f"Free space in its file system on {name}, or make it writable. The node recovers by itself.",
            )
        elif fault is HealthFault.EXHAUSTED:
            yield problem(
                code="service-exhausted",
                summary=f"the cluster service of {name} has run out of file descriptors or memory",
                cause="; ".join(filter(None, (own_error, effect))),
                next_step=f"Check LimitNOFILE, fs.file-max and the free memory on {name}. The node recovers by itself.",
            )
        elif fault is HealthFault.WRITE_ERROR:
            yield problem(
                code="disk-error",
                summary=f"writes to the data directory of {name} fail",
                cause="; ".join(filter(None, (own_error, effect))),
                next_step=f"Check the service log and the kernel log of {name}, and the directory's permissions.",
            )
        elif fault is HealthFault.STUCK:
            yield problem(
                code="disk-stuck",
                summary=f"the disk of {name} is not responding",
                cause=own_error or "a write to its data directory does not finish",
                next_step=f"Check the storage and the kernel log of {name}.",
            )
        elif sync_ms := disks.slow_ms.get(node.id):
            yield problem(
                code="disk-slow",
                summary=f"the disk of {name} is slow",
                cause=f"a sync in its data directory takes {sync_ms} ms, which can delay failovers and changes",
                next_step=f"Reduce the load on that disk, or move the data directory of {name} to a faster one.",
            )


def waits_for_disks(snapshot: Snapshot) -> str:
    """Return the next step for a node that is not declared down because disks hold up the log, or an empty string."""
    config, view = snapshot.config, snapshot.view
    if config.quorum.on_disk or config.fencing_required or view.tie:
        return ""
    if full := [node for node in view.disks.shortage if view.disks.faults[node] is HealthFault.UNWRITABLE]:
        names = joined([config.node_name(node) for node in sorted(full)])
        return f"If it stays so, free disk space on {names}, so that the failure can be recorded."
    if slow := view.disks.slow_ms.keys() & config.voters:
        names = joined([config.node_name(node) for node in sorted(slow)])
        return f"Wait: recording the failure takes a few syncs, which are slow on {names}."
    return ""
