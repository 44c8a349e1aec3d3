"""Checks on every node that the web console, the HTTP API and the metrics could be served with new settings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.properties.listeners import LISTENERS_TOPIC, Listener, listeners_of
from clussvc.model.reports import Report, bad_property


def listener_refusal(access: ClusterAccess, before: Config, after: Config, notes: list[str]) -> Report | None:
    """Refuse a new port or certificate that a node cannot use. One that is set already refuses nothing."""
    former = {listener.name: listener for listener in listeners_of(before)}
    for listener in listeners_of(after):
        for setting, question in _questions(listener, former.get(listener.name)):
            problems = _ask(access, before, question)
            if any(problems.values()):
                reason = f"the {listener.name} could not be served: {_by_node(problems)}"
                return bad_property(f"cluster {after.name!r}", setting, reason)
            if unchecked := [node.name for node in before.nodes.values() if node.name not in problems]:
                notes.append(f"{setting} was not checked on {', '.join(unchecked)}.")
    return None


def _questions(listener: Listener, former: Listener | None) -> Iterator[tuple[str, dict[str, object]]]:
    """Yield each setting that comes into use, with the question that tests it."""
    if former is None or listener.port != former.port or (listener.is_permanent and not former.is_permanent):
        yield listener.port_setting, {"port": listener.port}
    if listener.certificate and (former is None or listener.certificate != former.certificate):
        yield "ConsoleCertificate", {"certificate": listener.certificate}


def _ask(access: ClusterAccess, config: Config, question: Mapping[str, object]) -> dict[str, str]:
    """Return the problem of each node that answers; it is empty if the node has none."""
    nodes = [node.name for node in config.nodes.values() if node.up]
    try:
        replies = access.inquire({"topic": LISTENERS_TOPIC, **question}, nodes)
    except ClusterError:  # This caller may not query the nodes.
        return {}
    return {node: reply["obstacle"] for node, reply in replies.items() if "obstacle" in reply}


def _by_node(problems: Mapping[str, str]) -> str:
    nodes_with: dict[str, list[str]] = {}
    for node, problem in problems.items():
        if problem:
            nodes_with.setdefault(problem, []).append(node)
    return "; ".join(f"on {', '.join(nodes)}, {problem}" for problem, nodes in nodes_with.items())
