"""The commands that choose what a commit waits for, and which nodes take part."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import asdict
from typing import Any, Final

from clussvc import api
from clussvc.model.resources.data.durability import NodeOptions, node_list
from clussvc.model.service_log.lines import format_duration
from clussvc.plugin.commands import preview
from clussvc.plugin.commands.declaration import argument, change, flag, option, together
from clussvc.plugin.commands.kinds import (
    GROUP,
    NODE,
    Amount,
    Number,
)
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import Session, UsageError
from clussvc.plugin.replica_admin.commands.replicas import POLL_INTERVAL_S, Replicas
from clussvc.plugin.replica_admin.operations.replica_set import failure

APPLY_TIMEOUT_S: Final = 60.0
MODE_OPTIONS: Final = together(
    argument("group", GROUP),
    flag("--all", "A commit waits for all in-sync replicas. This is the default mode.", "all_"),
    option("--any", Number("n", 1, 63), "A commit waits for any N replicas.", "any_"),
    flag("--async", "A commit waits for no replica.", "async_"),
    option("--max-lag", Amount("size", "MiB", 1, 10_000_000), "The lag beyond which a replica is not in sync."),
    option(
        "--replica-timeout",
        Amount("duration", "ms", 0, 600_000),
        "How long commits wait for a stalled replica. 0 follows the timing profile.",
    ),
    flag("--strict/--no-strict", "Block commits while too few replicas are in sync. On by default from three nodes."),
    flag("--remote-apply/--no-remote-apply", "A commit also waits until the replicas have replayed it."),
    flag("--same-site/--all-sites", "A commit waits only for replicas in the primary's site."),
)
NODE_OPTIONS: Final = together(
    argument("group", GROUP),
    argument("node", NODE),
    flag(
        "--never-synchronous/--synchronous", "No commit waits for the node, which then cannot take over without loss."
    ),
    flag("--never-promoted/--promotable", "The node never becomes the primary, and no commit waits for it."),
    option("--delay", Amount("duration", "s", 0, 2_147_483), "Replay commits this much later. 0 ends the delay."),
)
_OPTION_OF: Final = {
    "SynchronousCount": "--any",
    "RemoteApply": "--remote-apply",
    "NeverSynchronous": "--never-synchronous",
    "NeverPromoted": "--never-promoted",
    "Delays": "--delay",
}
"""The properties that only some types have."""


@change("replica durability")
@MODE_OPTIONS
def durability(session: Session, group: str, **options: Any) -> Screen:
    """Show or change what a commit waits for.

    A change takes effect without a restart. Options that are left out keep their values. Not every type supports --any
    and --remote-apply.
    """
    replicas = Replicas(session, group)
    if replicas.term and not replicas.parts.get("has_sync_set"):
        problem = f"The cluster does not control what the commits of {replicas.group} wait for"
        raise failure(f"{problem}. Configure that in the service itself.", "not-supported")
    return set_mode(replicas, **options)


@change("replica configure-node")
@NODE_OPTIONS
def configure_node(session: Session, group: str, **options: Any) -> Screen:
    """Make a node's replica never synchronous, never promoted, or delayed."""
    return set_node(Replicas(session, group), **options)


def set_mode(
    replicas: Replicas,
    all_: bool,
    any_: int | None,
    async_: bool,
    max_lag: int | None,
    replica_timeout: int | None,
    strict: bool | None,
    remote_apply: bool | None,
    same_site: bool | None,
) -> Screen:
    """Apply the MODE_OPTIONS that were given, and show the mode."""
    session = replicas.session
    if all_ + bool(any_) + async_ > 1:
        raise UsageError("Give only one of --all, --any and --async.")
    before = replicas.properties(replicas.primary) | replicas.properties()
    given: dict[str, int | None] = {"MaxLagMB": max_lag, "Strict": strict, "RemoteApply": remote_apply}
    given |= {"SameSiteOnly": same_site, "ReplicaTimeout": replica_timeout}
    if all_ or any_ or async_:
        given |= {"SynchronousCount": any_ or 0, "Asynchronous": async_}
    changes = {name: int(new) for name, new in given.items() if new is not None and new != (before.get(name) or 0)}
    if strict is False and before.get("Strict") is None:
        changes["Strict"] = 0  # Unset is not the same: it means strict mode from three nodes on.
    after = before | changes
    if changes:
        _require_support(replicas, changes)
        _check_mode(replicas, after)
        if own := {name: value for name, value in changes.items() if name != "RemoteApply"}:
            replicas.set(own, replicas.primary)
        if "RemoteApply" in changes:
            replicas.set({"RemoteApply": changes["RemoteApply"]})
        if session.whatif:
            return preview.what_if(session)
        replicas.refresh()
        _await_mode(replicas, after)
    return _show(replicas, after)


def set_node(
    replicas: Replicas,
    node: str,
    never_synchronous: bool | None,
    never_promoted: bool | None,
    delay: int | None,
) -> Screen:
    """Apply the NODE_OPTIONS that were given."""
    session = replicas.session
    node = replicas.node(node)["name"]
    before = replicas.properties(replicas.primary) | replicas.properties()
    changes = {}
    for name, wanted, entry in (
        ("NeverSynchronous", never_synchronous, node),
        ("NeverPromoted", never_promoted, node),
        ("Delays", delay, f"{node}={delay}"),
    ):
        if wanted is not None:
            old = node_list(before, name)
            others = [each for each in old if each.partition("=")[0].strip().casefold() != node.casefold()]
            changes[name] = [*others, entry] if wanted else others
    if not changes:
        raise UsageError("Give an option, such as --never-promoted. 'durability' shows the present ones.")
    _require_support(replicas, changes)
    if (never_promoted or delay) and node == replicas.owner:
        raise failure(f"{replicas.group} is on {node}. Move the group to another node first.", "bad-argument")
    after = before | changes
    replicas.set({name: value or None for name, value in changes.items()})
    if session.whatif:
        return preview.what_if(session)
    options = _node(after, node)
    return Screen(text=printable(f"{node}: {_options_text(options) or 'no restrictions'}"), data=options)


def _require_support(replicas: Replicas, changes: Mapping[str, object]) -> None:
    known = replicas.parts["options"]
    unsupported = [option for name, option in _OPTION_OF.items() if name in changes and name not in known]
    if unsupported:
        raise failure(f"{replicas.group} does not support {unsupported[0]}. Leave that option out.", "not-supported")


def wait_limit_s(session: Session, default_s: float) -> float:
    """Return how long to wait for a change to take effect."""
    limit_s = session.bounded_limit_s(default_s)
    return float("inf") if limit_s is None else limit_s


def _node(values: Mapping[str, Any], name: str) -> dict[str, Any]:

    return {"name": name, **asdict(NodeOptions.of(values, name))}


def _options_text(node: Mapping[str, Any]) -> str:
    texts = [key.replace("_", " ") for key in ("never_synchronous", "never_promoted") if node[key]]
    if node["delay_s"]:
        texts.append(f"delayed by {format_duration(1_000 * node['delay_s'])}")
    return ", ".join(texts)


def _candidates(replicas: Replicas, values: Mapping[str, Any]) -> list[str]:
    """Return the nodes besides the owner whose options let them join the synchronous set."""
    values = {**values, "NeverSynchronous": ()} if values.get("Asynchronous") else values
    names = (each["name"] for each in replicas.nodes if each["name"] != replicas.owner)
    distant = _distant(replicas, values)
    return [name for name in names if name not in distant and not _options_text(_node(values, name))]


def _distant(replicas: Replicas, values: Mapping[str, Any]) -> set[str]:
    """Return the nodes for which commits do not wait because they are outside the owner's site."""
    if not values.get("SameSiteOnly") or values.get("Asynchronous"):
        return set()
    sites = {each["name"]: each.get("site", "").casefold() for each in replicas.session.call(api.node.status())}
    own = sites.get(replicas.owner or "")
    return {name for name, site in sites.items() if own and site != own}


def _check_mode(replicas: Replicas, after: Mapping[str, Any]) -> None:
    session, count = replicas.session, after.get("SynchronousCount") or 0
    for name, word in (("Strict", "strict"), ("RemoteApply", "remote-apply")):
        if after.get("Asynchronous") and after.get(name):
            remedy = f"Use --no-{word}, or choose --all or --any."
            raise failure(f"--{word} needs synchronous replication. {remedy}", "bad-argument")
    if after.get("SameSiteOnly") and not after.get("Asynchronous") and not _distant(replicas, after):
        session.note("--same-site has no effect until the nodes have different values of the property Site.")
    if count > (available := len(_candidates(replicas, after))):
        session.note(f"Only {available} of the replicas of {replicas.group} can be synchronous, not {count}.")


def _is_effective(replicas: Replicas, values: Mapping[str, Any]) -> bool:
    """Return whether the primary's status shows this mode."""
    if _distant(replicas, values) & {each["name"] for each in replicas.nodes if each["in_sync"]}:
        return False
    mode = replicas.durability(values)
    wanted = {"count": mode.count, "strict": mode.strict, "asynchronous": mode.asynchronous}
    return replicas.parts.get("mode_in_effect") == wanted


def _await_mode(replicas: Replicas, values: Mapping[str, Any]) -> None:
    session = replicas.session
    if not replicas.primary_node or values.get("Standby"):
        return
    session.busy("Waiting for the primary to apply the mode...")
    deadline_s = time.monotonic() + wait_limit_s(session, APPLY_TIMEOUT_S)
    while not _is_effective(replicas, values) and time.monotonic() < deadline_s:
        time.sleep(POLL_INTERVAL_S)
        replicas.refresh()
    replicas.refresh()


def _exceptions(replicas: Replicas) -> list[str]:
    """Describe the effective settings that void durability, each with the nodes that report it."""
    (replica,) = replicas.session.call(api.resource.status(replicas.replica))
    nodes: dict[str, list[str]] = {}
    for instance in replica["instances"]:
        for text in instance.get("durability_exceptions", ()):
            nodes.setdefault(text, []).append(instance["node"])
    return [f"{', '.join(names)}: {text}." for text, names in nodes.items()]


def _show(replicas: Replicas, values: Mapping[str, Any]) -> Screen:
    mode = replicas.durability(values)
    applies, lag_mb = bool(values.get("RemoteApply")) and not mode.asynchronous, mode.lag_bytes_max >> 20
    distant, exceptions = _distant(replicas, values), _exceptions(replicas)
    if mode.asynchronous:
        key, title = "async", "asynchronous"
        guarantee = [f"A failover loses the newest commits. A replica that lags by over {lag_mb} MB is not promoted."]
    else:
        key = "any" if mode.count else "all"
        title = f"any {mode.count} of the in-sync replicas" if mode.count else "all in-sync replicas"
        guarantee = [f"A failover{' within the site' * bool(distant)} loses no acknowledged commit."]
        if exceptions:
            guarantee = ["The settings under Exceptions void the protection of acknowledged commits. Apart from them:"]
        guarantee += ["A promotion waits until the data of enough replicas have been compared."] * bool(mode.count)
        guarantee.append(
            f"Every acknowledged commit is on at least {mode.minimum + 1} nodes. With fewer, commits block."
            if mode.strict
            else "While no replica is in sync, commits are only on the primary."
        )
        guarantee += ["Replicas in other sites may lack commits, and need 'cluster resource promote'."] * bool(distant)
        guarantee += ["Readers on the replicas that a commit has waited for see it at once."] * applies
    nodes = [
        _node(values, each["name"]) | {"role": each["role"], "in_sync": each["in_sync"]} for each in replicas.nodes
    ]
    effective = _is_effective(replicas, values)
    title += " in the primary's site" * bool(distant)
    title += ", strict" * mode.strict + ", remote apply" * applies + " (not yet in effect)" * (not effective)
    rows = [(one["name"], one["role"] or "-", "yes" if one["in_sync"] else "no", _options_text(one)) for one in nodes]
    table = layout.table(("NODE", "ROLE", "IN SYNC", "OPTIONS"), rows, replicas.session.paint)
    lines = [f"Mode:       {title}", "Guarantee:  " + "\n            ".join(guarantee)]
    stalled_ms = mode.stalled_ms(replicas.session.cluster.waits())
    if not mode.asynchronous:
        origin = "ReplicaTimeout" if mode.replica_timeout_ms else "from the timing profile"
        lines.append(f"Timeout:    Commits wait {stalled_ms} ms for a stalled replica ({origin}).")
    if exceptions:
        lines.append("Exceptions: " + "\n            ".join(map(printable, exceptions)))
    lines += ["", *table]
    data = {"mode": key, "count": mode.count, "strict": mode.strict, "remote_apply": applies, "max_lag_mb": lag_mb}
    data |= {"same_site": bool(values.get("SameSiteOnly")), "replica_timeout_ms": stalled_ms}
    data |= {"in_effect": effective, "guarantee": " ".join(guarantee), "exceptions": exceptions, "nodes": nodes}
    return Screen(text="\n".join(lines), data=data)
