"""Address announcements: sends this node's addresses to its peers if they differ from the cluster configuration, and
handles the peers' announcements.

The addresses differ after they were changed in the node configuration file (see
:mod:`clussvc.quorum.membership.peer_addresses`). A node that is still not a member after a while announces its
addresses in any case, since it cannot know which ones its peers have for it.
"""

from __future__ import annotations

import ipaddress
import json
import ssl
import threading
from collections.abc import Callable, Mapping
from typing import Final

import structlog

from clussvc.admin.checks.network.addresses import node_refusal
from clussvc.consensus.transport.request import announce_addresses
from clussvc.core.events import PeerMoved
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.peer_addresses import Endpoint, PeerAddresses
from clussvc.state.apply.cluster import check_endpoints
from clussvc.state.apply.network.networks import check_on_internal_network

FIRST_DELAY_S: Final = 1.5
"""Delay before the first announcement. A healthy node is a member within this time after its start."""
REPEAT_INTERVAL_S: Final = 3.0
"""Interval between announcements. They are repeated because a peer loses them when it restarts."""

log = structlog.get_logger()

Endpoints = Mapping[NodeId, tuple[tuple[str, int], ...]]


class AddressAnnouncer:
    """Announces this node's addresses in a thread that exits once the replicated log and the configuration
    file agree.
    """

    def __init__(
        self,
        node: NodeId,
        endpoint: Endpoint,
        *,
        tls: ssl.SSLContext,
        config: Callable[[], Config | None],
        is_member: Callable[[], bool],
        reached: Callable[[], Endpoints],
    ) -> None:
        """``tls`` holds this node's certificate. ``reached`` returns the connected nodes."""
        self._node = node
        self._endpoint = endpoint
        self.tls = tls
        self._config = config
        self._is_member = is_member
        self._reached = reached
        self._peer_addresses = PeerAddresses(node, endpoint)
        self._answers: dict[NodeId, str] = {}
        """The last error from each peer; empty if it accepted the announcement."""
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name="whereabouts", daemon=True)

    def start(self) -> None:
        """Start the thread, which announces only if necessary."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread."""
        self._stopped.set()
        if self._thread.is_alive():
            self._thread.join(5)

    @property
    def problem(self) -> str:
        """A warning for the administrator, or an empty string."""
        config = self._config()
        known = config.nodes.get(self._node) if config is not None else None
        if (
            config is None
            or known is None
            or (known.addresses, known.port) == (self._endpoint.addresses, self._endpoint.port)
        ):
            return ""
        message = (
            f"the cluster has this node at {', '.join(known.addresses)} port {known.port}, but its configuration file "
            f"has {', '.join(self._endpoint.addresses)} port {self._endpoint.port}"
        )
        return message if self._is_member() else ""

    def _run(self) -> None:
        pause_s = FIRST_DELAY_S
        while not self._stopped.wait(pause_s):
            pause_s = REPEAT_INTERVAL_S
            config = self._config()
            if self._is_member() and config is not None and not self._peer_addresses.differs_from_config(config):
                return
            for node, where in self._reached().items():
                if not self._stopped.is_set():
                    self._announce(node, where)

    def _announce(self, node: NodeId, where: tuple[tuple[str, int], ...]) -> None:
        message = json.dumps({"addresses": self._endpoint.addresses, "port": self._endpoint.port}).encode()
        answer = ""
        for address, port in where:
            try:
                answer = announce_addresses(int(node), address, port, self.tls, message).decode(errors="replace")
                break
            except (OSError, ClusterError) as error:
                answer = f"it does not accept address announcements ({error_text(error)})"
        if self._answers.get(node) != answer:
            self._answers[node] = answer
            if answer:
                sentence = "Another node has refused this node's changed addresses."
                log.warning("whereabouts.refused", message=sentence, by=int(node), because=answer)
            else:
                sentence = "Another node has accepted this node's changed addresses."
                log.info("whereabouts.told", message=sentence, to=int(node), addresses=self._endpoint.addresses)


def handle_announcement(
    config: Config | None, node: NodeId, message: bytes, notify: Callable[[PeerMoved], None]
) -> bytes:
    """Validate a peer's announcement and pass it to the core. Returns the reason for a refusal, or nothing."""
    member = config.nodes.get(node) if config is not None else None
    if config is None or member is None:
        return b"the receiving node does not know this node yet"
    try:
        question = json.loads(message)
        addresses = tuple(str(ipaddress.ip_address(each)) for each in question["addresses"])
        endpoint = Endpoint(addresses=addresses, port=int(question["port"]))
    except (ValueError, KeyError, TypeError) as error:
        return f"it is malformed: {error}"[:500].encode()
    bad = check_endpoints(endpoint.addresses, endpoint.port, 0) or check_on_internal_network(config, endpoint.addresses)
    reason = bad.message if bad else node_refusal(config, member.name, endpoint.addresses, endpoint.port)
    if reason:
        return reason.encode()
    notify(PeerMoved(node=node, endpoint=endpoint))
    return b""
