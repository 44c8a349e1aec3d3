"""Cluster observer: queries every node to check that the cluster has recovered and that all nodes agree."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.model.errors import ClusterError
from clussvc.model.states import NodePhase
from tests.torture.clients import list_key

QUERY_TIMEOUT_S: Final = 5.0


class Observer:
    """A client with one connection to each node."""

    def __init__(self, sockets: Mapping[str, str]) -> None:
        self._sockets = sockets
        self._connections: dict[str, ClusterClient] = {}

    def missing(self, recorders: Sequence[str]) -> str:
        """Return why the cluster has not recovered, or an empty string if it has.

        It has recovered when all nodes are up and members, these groups are online, and each database can fail over.
        """
        for node in self._sockets:
            try:
                why = self._missing_on(node, recorders)
            except (ClusterError, CommandRefused) as problem:
                self._drop(node)
                why = str(problem)
            if why:
                return f"{node}: {why}"
        return ""

    def _missing_on(self, node: str, recorders: Sequence[str]) -> str:
        status = self._call(node, "Cluster", "status")
        if status["phase"] != NodePhase.MEMBER.value or not status["holds_quorum"]:
            return f"it is {status['phase']} and holds {status['votes_held']} of {status['votes_needed']} votes"
        for other in self._call(node, "Node", "status"):
            if other["state"] != "Up":
                return f"it sees {other['name']} as {other['state']}"
        for group in self._call(node, "Group", "status"):
            wanted = group["name"] in recorders
            if group["node"] == "(none)" or group["moving"] or (wanted and group["state"] != "Online"):
                return f"it sees group {group['name']} as {group['state']} on {group['node']} ({group['because']})"
        for resource in self._call(node, "Resource", "status"):
            # Without a replica in sync, the next fault may rightly keep the database down.
            if len(resource.get("in_step", ())) == 1:
                return f"it sees no replica in sync with {resource['name']}"
        return ""

    def describe(self, node: str) -> str:
        """Return all that the node reports about the cluster, its nodes, groups and resources."""
        parts = []
        for object_ in ("Cluster", "Node", "Group", "Resource"):
            try:
                answer = json.dumps(self._call(node, object_, "status"), indent=1, default=str)
            except (ClusterError, CommandRefused) as problem:
                self._drop(node)
                answer = f"no answer: {problem}"
            parts.append(f"{object_} status: {answer}")
        return "\n".join(parts)

    def fingerprints(self) -> dict[str, str]:
        """Return the hash and index of each node's configuration, or the error that the node returned."""
        found = {}
        for node in self._sockets:
            try:
                answer = self._call(node, "Cluster", "fingerprint")
                found[node] = f"{answer['sha256'][:16]} at index {answer['index']}"
            except (ClusterError, CommandRefused) as problem:
                self._drop(node)
                found[node] = str(problem)
        return found

    def lists(self, node: str, groups: Sequence[str]) -> dict[str, str | None]:
        """Return every segment of every list, with consistent reads on this node."""
        found: dict[str, str | None] = {}
        for group in groups:
            for line in self._call(node, "Group", "private", group, fresh=True):
                found[list_key(group, line["name"])] = str(line["value"])
        return found

    def close(self) -> None:
        """Close all connections."""
        for node in list(self._connections):
            self._drop(node)

    def _call(self, node: str, *args: str, **more: Any) -> Any:
        if node not in self._connections:
            self._connections[node] = connect(socket_path=self._sockets[node], call_timeout_s=QUERY_TIMEOUT_S)
        object_, method, *rest = args
        return self._connections[node].call(object_, method, *rest, **more)

    def _drop(self, node: str) -> None:
        known = self._connections.pop(node, None)
        if known is not None:
            known.close()
