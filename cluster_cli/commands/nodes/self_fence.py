"""``cluster self-fence``: show, test, enable and disable self-fencing on all nodes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.declaration import change, option, query
from clussvc.plugin.commands.kinds import Choice
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session, WaitState

if TYPE_CHECKING:
    from clussvc.api.results.self_fence import SelfFenceNode

FOLLOW_S: Final = 30
"""How long the nodes may take to act on a new setting."""
_METHOD: Final = option(
    "--method", Choice("auto", "sysrq", "watchdog"), "Use only this method. The default, auto, uses all that work."
)


@query("self-fence status")
def status(session: Session) -> Screen:
    """Show how each node would reset itself."""
    state = session.call(api.self_fence.status())
    if state["enabled"]:
        heading = f"Self-fencing is on, with the method {state['setting']}."
    elif any(node["node_file"] for node in state["nodes"]):
        heading = "Self-fencing is off, except where node.toml sets it."
    else:
        heading = "Self-fencing is off."
    return Screen(text=f"{heading}\n\n{_table(session, state['nodes'])}", data=state)


@query("self-fence test", needs=api.self_fence.test)
@_METHOD
def test(session: Session, method: str | None) -> Screen:
    """Show the methods that would work on each node. Nothing is reset or stays armed."""
    nodes = session.call(api.self_fence.test(method or "auto"))
    _require_methods(nodes, "Not every node can self-fence.")
    return Screen(text=f"Every node can self-fence.\n\n{_table(session, nodes)}", data=nodes)


@change("self-fence enable")
@_METHOD
def enable(session: Session, method: str | None) -> Screen:
    """Test sysrq and the watchdog of every node, and arm them if all nodes pass."""
    session.change(api.self_fence.enable(method or "auto"))
    screen = _followed(session, method or "auto")
    _require_methods(screen.data["nodes"], "Self-fencing is on, but not every node has armed it.")
    return screen


@change("self-fence disable")
def disable(session: Session) -> Screen:
    """Turn self-fencing off, except where a node's configuration file sets it."""
    session.change(api.self_fence.disable())
    screen = _followed(session, "")
    for node in screen.data["nodes"]:
        if node["setting"] or not node["reachable"]:
            session.note(f"If the service of {node['node']} is running, it stays armed until it has rejoined.")
    return screen


def _followed(session: Session, setting: str) -> Screen:
    """Wait until the reachable nodes have acted on the setting, and return the status."""

    def poll() -> WaitState:
        nodes = session.call(api.self_fence.status())["nodes"]
        is_pending = any(node["reachable"] and node["setting"] != setting for node in nodes)
        return WaitState.PENDING if is_pending else WaitState.DONE

    session.wait(poll, session.bounded_limit_s(FOLLOW_S))
    return status(session)


def _require_methods(nodes: Sequence[SelfFenceNode], summary: str) -> None:
    failed = [node for node in nodes if not node["methods"]]
    if failed:
        reasons = (f"{node['node']}: {node['detail'] or 'it has not read the setting yet'}." for node in failed)
        raise CommandFailed(Win32.INVALID_STATE, " ".join((summary, *reasons)), "self-fence-failed")


def _table(session: Session, nodes: Sequence[SelfFenceNode]) -> str:
    rows = []
    for node in nodes:
        methods = ", ".join(node["methods"]) or ("none" if node["reachable"] else "unknown")
        if node["node_file"]:
            methods += " (node.toml)"
        watchdog = f"{node['watchdog']}, {node['timeout_s']} s" if node["watchdog"] else ""
        rows.append((node["node"], methods, watchdog, node["detail"]))
    return "\n".join(layout.table(("NODE", "METHODS", "WATCHDOG", "DETAIL"), rows, session.paint))
