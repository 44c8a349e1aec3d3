"""``cluster maintenance ...``, ``cluster rebalance``, ``cluster stop`` and ``cluster start``."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

import click

from cluster_cli.render import Screen
from cluster_cli.verbs import spelling
from cluster_cli.verbs.call import Call
from cluster_cli.verbs.parameters import GROUP, NODE, RESOURCE, TEXT, Amount, Change, LocalChange, Subject, flag, option

maintenance: Final = Subject("maintenance", "Suspend automatic restarts and failovers.")


def _scope(function: Callable[..., Any]) -> Callable[..., Any]:
    for kind in (RESOURCE, NODE, GROUP):
        function = option(f"--{kind.name}", kind, f"Only for this {kind.name}, not for the whole cluster.")(function)
    return function


@maintenance.change("on")
@_scope
@option("--for", Amount("duration", "s", maximum=999_999), "End it after this time; 1h by default.", "duration_s")
def on(call: Call, duration_s: int | None, **scope: str | None) -> Screen:
    """Start maintenance mode."""
    kind, name = _object(scope)
    if kind != "resource":
        return call.run(kind, name, hold=f"{duration_s}s" if duration_s else True)
    if duration_s:
        raise click.UsageError("--for cannot be combined with --resource, whose maintenance mode has no time limit.")
    return call.run(kind, name, maintenance="on")


@maintenance.change("off")
@_scope
def off(call: Call, **scope: str | None) -> Screen:
    """End maintenance mode."""
    kind, name = _object(scope)
    return call.run(kind, name, **{"maintenance" if kind == "resource" else "hold": "off"})


def _object(scope: dict[str, str | None]) -> tuple[str, str | None]:
    named = [(kind, name) for kind, name in scope.items() if name]
    if named[1:]:
        raise click.UsageError("Give only one of --group, --node and --resource.")
    return named[0] if named else ("cluster", None)


@click.command("rebalance", cls=Change)
@flag("--all", "Consider all groups, which is the default.", "all_")
def rebalance(call: Call, all_: bool) -> Screen:
    """Move running groups to better nodes.

    Each move interrupts the group and its firm dependents. --dry-run shows the moves with their reasons.
    """
    return call.run("cluster", rebalance=True)


@click.command("stop", cls=Change)
@flag("--all", "Required: confirms that the whole cluster is meant.", "all_")
def stop(call: Call, all_: bool) -> Screen:
    """Stop all groups, then all nodes.

    This needs --force. Groups that are online now start again with the cluster.
    """
    _require_all("stop", all_)
    screen = call.run("cluster", shutdown=True)
    return replace(screen, text=spelling.with_commands(screen.text))


@click.command("start", cls=LocalChange)
@flag("--all", "Required: confirms that the whole cluster is meant.", "all_")
@option("--hosts", TEXT, "The machines, separated by commas, if this is not a node or ssh needs other names.")
def start(call: Call, all_: bool, hosts: str | None) -> Screen:
    """Start all nodes, using ssh as root."""
    _require_all("start", all_)
    screen = call.run("cluster", startup=True, nodes=hosts)
    return screen if screen.status else replace(screen, text=call.table("node", screen.data))


def _require_all(verb: str, all_: bool) -> None:
    if not all_:
        raise click.UsageError(f"Add --all for the whole cluster, or use 'cluster node {verb}' for one node.")
