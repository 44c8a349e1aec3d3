"""Answers the requests of OCF agents' shims and of clone instances.

  ======================================  =====================================================================
  request                                 reply
  ======================================  =====================================================================
  shared                                  success, which shows that the service is reachable
  quorum                                  1 or 0
  get NODE LIFETIME NAME                  the value; an empty NODE is this node
  set NODE LIFETIME NAME VALUE DELAY      nothing, after the commit
  delete NODE LIFETIME NAME               nothing, after the commit
  all NAME                                the transient attribute on all nodes, as from ``attrd_updater``
  id, name ID, partition, nodes           as from ``crm_node``
  locate RESOURCE QUIET, status           as from ``crm_resource --locate`` and ``crm_mon --output-as=xml``
  clone RESOURCE KNOWN WAIT_MS            the CloneState as JSON, once it differs from KNOWN or after the wait
  switchover RESOURCE KNOWN WAIT_MS       likewise the PrimaryView or ReplicaView, or null
  ======================================  =====================================================================

A node without quorum refuses all but the first two at once, so that no agent waits for it or acts on stale values.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.messages import encodable
from clussvc.model.objects.nodes import Node
from clussvc.model.resources.node_attributes import attributes_of
from clussvc.model.states import NodePhase
from clussvc.model.user_input.pacemaker_durations import duration_ms
from clussvc.model.view import LiveView
from clussvc.plugin.sdk.sockets.service_client import INVALID, NOT_CONNECTED, NOT_FOUND
from clussvc.service.agents.attribute_writer import UNDECIDED, AttributeWriter
from clussvc.service.agents.status import active_resources, clone_state, status_xml, switchover_view
from clussvc.system.syscalls import monotonic_ms

Reply = tuple[int, str]

DELAY_MS_MAX: Final = 3_600_000


class AgentRequests:
    """The requests on one node. Thread-safe."""

    def __init__(self, access: ClusterAccess, writer: AttributeWriter) -> None:
        self._access, self._writer = access, writer

    def catch_up(self) -> bool:
        """Commit the writes that are due if this node is a member with quorum, and return whether it is."""
        view = self._access.view()
        if view.holds_quorum and view.phase is NodePhase.MEMBER:
            self._writer.flush()
            return True
        return False

    def answer(self, request: Sequence[str]) -> Reply:
        """Return the exit status and the text for a request."""
        quorate, config = self.catch_up(), self._access.config()
        match request:
            case ["shared"]:
                return 0, ""
            case ["quorum"]:
                return 0, str(int(quorate))
            case _ if not quorate:
                return NOT_CONNECTED, "this node has no quorum"
            case ["id"]:
                return 0, str(self._access.node_id())
            case ["get" | "set" | "delete" as verb, name, "reboot" | "forever" as lifetime, *rest]:
                node = config.node_named(name) if name else config.nodes[self._access.node_id()]
                if node is None:
                    return NOT_FOUND, f"there is no node {name!r}"
                return self._attribute(node, [verb, *rest], transient=lifetime == "reboot")
            case ["clone" | "switchover" as kind, resource, known, wait_ms] if wait_ms.isdecimal():
                read = clone_state if kind == "clone" else switchover_view
                return 0, self._await_change(read, ResourceId(resource), known, monotonic_ms() + int(wait_ms))
        return _query(config, self._access.view(), request)

    def _attribute(self, node: Node, request: Sequence[str], *, transient: bool) -> Reply:
        match request:
            case ["get", name]:
                value = attributes_of(node, transient=transient).get(name)
                return (NOT_FOUND, "") if value is None else (0, value)
            case ["set", name, value, delay]:
                refusal = self._writer.write(
                    node.id, name, value, transient=transient, delay_ms=min(duration_ms(delay) or 0, DELAY_MS_MAX)
                )
            case ["delete", name]:
                refusal = self._writer.write(node.id, name, None, transient=transient)
            case _:
                return INVALID, "the request is malformed"
        return (
            (0, "") if refusal is None else (NOT_CONNECTED if refusal.code in UNDECIDED else INVALID, refusal.message)
        )

    def _await_change(
        self, read: Callable[[Config, NodeId, ResourceId], object], resource: ResourceId, known: str, until_ms: int
    ) -> str:
        index = self._access.view().index
        while True:
            state = msgspec.json.encode(
                read(self._access.config(), self._access.node_id(), resource), enc_hook=encodable
            ).decode()
            left_ms = until_ms - monotonic_ms()
            if state != known or left_ms <= 0 or not self._access.wait_for_index(index + 1, left_ms):
                return state
            index = max(index + 1, self._access.view().index)


def _query(config: Config, view: LiveView, request: Sequence[str]) -> Reply:
    nodes = config.nodes.values()
    match request:
        case ["all", name]:
            values = ((each.name, attributes_of(each, transient=True).get(name)) for each in nodes)
            lines = [f'name="{name}" host="{node}" value="{value}"' for node, value in values if value is not None]
        case ["name", number]:
            lines = [each.name for each in nodes if str(each.id) == number]
        case ["partition"]:
            lines = [" ".join(each.name for each in nodes if each.up)]
        case ["nodes"]:
            lines = [f"{each.id} {each.name} {'member' if each.up else 'lost'}" for each in nodes]
        case ["status"]:
            lines = [status_xml(config, view)]
        case ["locate", wanted, quiet]:
            lines = [
                node.name
                if quiet
                else f"resource {name} is running on: {node.name}{' Promoted' if role == 'Promoted' else ''}"
                for name, node, role in active_resources(config, view)
                if name == wanted
            ]
        case _:
            return INVALID, "the request is malformed"
    return 0 if lines else NOT_FOUND, "\n".join(lines)
