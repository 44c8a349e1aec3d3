"""Handler that changes the quorum model or its settings.

A local quorum and a majority node set share the Raft log, so changing between them only changes the configuration. A
quorum disk has its own log on the disk. A change to a quorum with a different log is the *final entry* of the old log.
"""

from __future__ import annotations

import re
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.quorum import (
    LogRenewed,
    QuorumSettingsChanged,
    QuorumSwitched,
    RenewalRequested,
    SwitchedFrom,
)
from clussvc.model.messages import Listed, Message, Suggestion
from clussvc.model.quorum import (
    DEVICE_LENGTH_MAX,
    HOLD_MS_RANGE,
    LOG_KB_RANGE,
    NODE_NUMBER_MAX,
    Quorum,
    QuorumKind,
)
from clussvc.model.reports import Report, bad_argument, bad_property, limit_reached, quorum_cannot_become
from clussvc.model.settings import RELEASED_PROFILES, WAN, Timing, base_timing, covering_lease_ms, disk_timing
from clussvc.state.nodes.majority import is_majority
from clussvc.state.refusals import quorum_change_unfinished, quorum_changed
from clussvc.state.result import Accepted, Result, event_records
from clussvc.state.updates import SetQuorum

_DISK = re.compile(r"[0-9a-f]{16}", re.ASCII)


def check_quorum(quorum: Quorum) -> Report | None:
    """Check the quorum settings for consistency. The disk itself is checked by the nodes that open it."""
    (min_kb, max_kb), (shortest_ms, longest_ms) = LOG_KB_RANGE, HOLD_MS_RANGE
    if not min_kb <= quorum.max_log_kb <= max_kb:
        return bad_property("the quorum", "MaxLogSize", f"{quorum.max_log_kb} KB is outside {min_kb}..{max_kb}")
    if quorum.hold_ms and not shortest_ms <= quorum.hold_ms <= longest_ms:
        return bad_property("the quorum", "HoldMs", f"{quorum.hold_ms} is outside {shortest_ms}..{longest_ms}")
    if quorum.generation < 0 or len(quorum.device) > DEVICE_LENGTH_MAX:
        return bad_argument("A quorum device has at most {limit} characters.", limit=DEVICE_LENGTH_MAX)
    if quorum.on_disk and not (quorum.device and _DISK.fullmatch(quorum.disk)):
        return bad_argument(
            "A quorum disk needs a device and the identifier stored on it.",
        )
    if quorum.on_disk and quorum.max_log_kb > quorum.log_capacity_kb:
        return bad_property("the quorum", "MaxLogSize", f"the disk has room for a log of {quorum.log_capacity_kb} KB")
    return None


def unsettled_nodes(config: Config) -> list[str]:
    """Return the names of the nodes that may still use leases from the majority that preceded the quorum disk."""
    return [node.name for node in config.nodes.values() if node.unsettled]


def set_quorum(config: Config, update: SetQuorum) -> Result:
    """Change the quorum or its settings atomically."""
    if update.quorum is not None:
        return _switch_log(config, update.quorum, update.voters_version, anew=update.anew)
    before = config.quorum
    kind = update.kind or before.kind
    if kind is not before.kind:
        if config.witness.configured or config.fencing_breaks_ties:
            return _refuse_with_witness(config, kind)
        if before.on_disk or kind is QuorumKind.DISK:
            return quorum_cannot_become(
                before.kind.value,
                kind.value,
                Message(
                    "it needs a different log, which has not been prepared",
                ),
            )
        if bad := _check_single_node(config, kind):
            return bad
    if update.max_log_kb and not before.on_disk:
        return bad_property("the quorum", "MaxLogSize", f"a {before.kind.value} has no log on a disk")
    if update.hold_ms and not before.on_disk:
        return bad_property(
            "the quorum",
            "HoldMs",
            Message("there is no disk lease in a {kind}", kind=before.kind.value),
        )
    if update.hold_ms < -1:
        return bad_property("the quorum", "HoldMs", f"{update.hold_ms} is no time")
    hold_ms = max(0, update.hold_ms) if update.hold_ms else before.hold_ms
    quorum = replace(before, kind=kind, max_log_kb=update.max_log_kb or before.max_log_kb, hold_ms=hold_ms)
    if bad := check_quorum(quorum):
        return bad
    if quorum == before:
        return Accepted(config=config)
    new_hold_ms = disk_timing(base_timing(config.timing.profile), hold_ms).hold_ms if hold_ms != before.hold_ms else 0
    message = QuorumSettingsChanged(
        cluster=config.name,
        kind=kind.value if kind is not before.kind else "",
        max_log_kb=quorum.max_log_kb if quorum.max_log_kb != before.max_log_kb else 0,
        hold_ms=new_hold_ms,
    )
    return Accepted(
        config=with_timing(replace(config, quorum=quorum), quorum.timing_of(config.timing.profile)),
        records=event_records("cluster.quorum", message, kind="cluster", subject=config.name),
    )


def with_timing(config: Config, timing: Timing) -> Config:
    """Return the configuration with another timing.

    This increments ``voters_version``, so a NodeDown based on the old timing is refused and no node is declared down
    while a longer lease still runs (rule R3). After a change to a faster timing, the slowest existing timing applies to
    every node that has not confirmed the change (``timing_version``).

    An open witness stays open, since the voters are the same.
    """
    if timing == config.timing:
        return config
    version = config.voters_version + 1
    quicker = timing.faster_than(config.timing)
    return replace(
        config,
        timing=timing,
        # This change, not a quorum change, is now the latest change to a faster timing.
        quorum=replace(config.quorum, former_silence_ms=0) if quicker else config.quorum,
        voters_version=version,
        timing_version=version if quicker else config.timing_version,
        longest_lease_ms=_longest_lease_ms(config, timing),
        witness_timing_changes=config.witness_timing_changes + config.witness_open,
    )


def _longest_lease_ms(config: Config, timing: Timing) -> int:
    """Return ``longest_lease_ms`` after a change to this timing."""
    known_ms = config.longest_lease_ms
    if not known_ms and (timing.profile in RELEASED_PROFILES or base_timing(timing.profile).lease_ms <= WAN.lease_ms):
        return 0
    return max(known_ms or covering_lease_ms(WAN), covering_lease_ms(timing))


def _check_single_node(config: Config, wanted: QuorumKind) -> Report | None:
    if wanted is not QuorumKind.LOCAL or len(config.nodes) == 1:
        return None
    others = [node.name for node in config.nodes.values()][1:]
    return quorum_cannot_become(
        config.quorum.kind.value,
        wanted.value,
        Message(
            "a local quorum allows only one node; evict {others} first ({command})",
            others=Listed(others),
            command=Suggestion("node evict", "NAME"),
        ),
    )


def _refuse_with_witness(config: Config, wanted: QuorumKind) -> Report:
    """Refuse the change because there is a witness, or fencing in its place.

    A witness's decisions are valid only for a majority node set, and only for the current Raft log.
    """
    reason = Message(
        "it has a witness; remove that first ({command})",
        command=Suggestion("quorum unset-witness"),
    )
    if config.fencing_breaks_ties:
        reason = Message(
            "fencing breaks its ties; turn that off first ({command})",
            command=Suggestion("config set", "FencingTieBreaker=0"),
        )
    return quorum_cannot_become(config.quorum.kind.value, wanted.value, reason)


def _switch_log(config: Config, wanted: Quorum, voters_version: int, *, anew: bool) -> Result:
    """Apply the final entry of the current log.

    All nodes ignore later entries of that log. The next generation's log starts from the resulting state
    (docs/decisions/change-of-quorum.md). ``anew`` starts a new log without changing the quorum model
    (docs/decisions/change-of-quorum.md).
    """
    before = config.quorum
    if wanted.generation != before.generation + 1 or voters_version != config.voters_version:
        return quorum_changed()
    if unsettled := unsettled_nodes(config):
        return quorum_change_unfinished(unsettled)
    if config.witness.configured or config.fencing_breaks_ties:
        return _refuse_with_witness(config, wanted.kind)
    if anew and not (wanted.replicated and wanted.kind is before.kind):
        return quorum_cannot_become(
            before.kind.value,
            wanted.kind.value,
            Message(
                "only a Raft log can be renewed",
            ),
        )
    if wanted.same_log(before) and not anew:
        return quorum_cannot_become(
            before.kind.value,
            wanted.kind.value,
            Message(
                "both use the same log",
            ),
        )
    if bad := _check_single_node(config, wanted.kind) or check_quorum(wanted) or _check_majority_up(config, wanted):
        return bad
    if wanted.on_disk and config.next_node_id - 1 > NODE_NUMBER_MAX:
        return limit_reached("node numbers on a quorum disk", NODE_NUMBER_MAX)
    timing = wanted.timing_of(config.timing.profile)
    version = config.voters_version + 1
    quicker = timing.faster_than(config.timing)
    settling = before.replicated and wanted.on_disk
    # A node may still have a disk lease or a node lease from an earlier, slower profile.
    hold_ms = before.longest_hold_ms(
        config.timing.profile, any_profile=bool(config.timing_version), longest_lease_ms=config.longest_lease_ms
    )
    changed = replace(
        config,
        quorum=replace(wanted, former_hold_ms=hold_ms, former_silence_ms=config.timing.silence_ms() if quicker else 0),
        timing=timing,
        voters_version=version,
        timing_version=version if quicker else config.timing_version,
        settling_version=version if settling else config.settling_version,
    )
    if settling:
        nodes = {node.id: replace(node, unsettled=node.up) for node in config.nodes.values()}
        changed = replace(changed, nodes=nodes)
    device = wanted.device if wanted.on_disk else ""
    message: Fact = QuorumSwitched(cluster=config.name, kind=wanted.kind.value, device=device)
    because: Fact = SwitchedFrom(kind=before.kind.value)
    if anew:
        message, because = LogRenewed(cluster=config.name), RenewalRequested()
    return Accepted(
        config=changed,
        records=event_records("cluster.quorum", message, kind="cluster", subject=config.name, because=because),
    )


def _check_majority_up(config: Config, wanted: Quorum) -> Report | None:
    """Check that a majority of the voters is up. Otherwise the change itself would lose quorum."""
    if not wanted.replicated:
        return None
    up = [voter for voter in config.voters if config.nodes[voter].up]
    if is_majority(set(up), set(config.voters)):
        return None
    down = ", ".join(config.node_name(voter) for voter in sorted(config.voters) if not config.nodes[voter].up)
    return quorum_cannot_become(
        config.quorum.kind.value,
        wanted.kind.value,
        Message(
            "{count} of {voters} voters are up, which is not a majority; start {down} first",
            count=len(up),
            voters=len(config.voters),
            down=down,
        ),
    )
