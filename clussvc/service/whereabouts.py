"""Tells the other nodes where this one listens, when they look for it elsewhere; and hears that of others.

That is so after the addresses in the node file were changed; see :mod:`clussvc.membership.whereabouts`. A node that is
no member after a while says it in any case: it cannot know what the others have read of it.
"""

from __future__ import annotations

import ipaddress
import json
import ssl
import threading
from collections.abc import Callable, Mapping
from typing import Final

import structlog

from clussvc.admin.addresses import node_refusal
from clussvc.comms.asking import tell_whereabouts
from clussvc.events import PeerMoved
from clussvc.global_update.apply_cluster import check_endpoints
from clussvc.global_update.apply_network import check_reached
from clussvc.membership.whereabouts import Home, Whereabouts
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId

FIRST_S: Final = 1.5
"""So long after its start a node is a member, unless something is wrong."""
AGAIN_S: Final = 3.0
"""A node that has been started anew has forgotten what it was told."""

log = structlog.get_logger()

Endpoints = Mapping[NodeId, tuple[tuple[str, int], ...]]


class Mover:
    """Speaks for this node, on a thread of its own that ends when the log and the node file agree."""

    def __init__(
        self,
        node: NodeId,
        home: Home,
        *,
        tls: ssl.SSLContext,
        config: Callable[[], Config | None],
        is_member: Callable[[], bool],
        reached: Callable[[], Endpoints],
    ) -> None:
        """``tls`` holds this node's certificate; ``reached`` are the nodes to which there are connections."""
        self._node = node
        self._home = home
        self.tls = tls
        self._config = config
        self._is_member = is_member
        self._reached = reached
        self._whereabouts = Whereabouts(node, home)
        self._answers: dict[NodeId, str] = {}
        """What was wrong, by whom it was told last."""
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._run, name="whereabouts", daemon=True)

    def start(self) -> None:
        """Begin, unless all is well by then."""
        self._thread.start()

    def stop(self) -> None:
        """End the thread."""
        self._over.set()
        if self._thread.is_alive():
            self._thread.join(5)

    @property
    def trouble(self) -> str:
        """What the administrator should know; empty: nothing."""
        config = self._config()
        known = config.nodes.get(self._node) if config is not None else None
        if config is None or known is None or (known.addresses, known.port) == (self._home.addresses, self._home.port):
            return ""
        said = (
            f"the cluster has this node at {', '.join(known.addresses)} port {known.port}, and its node file has it at"
            f" {', '.join(self._home.addresses)} port {self._home.port}"
        )
        if config.level < 1:
            return (
                f"{said}; nodes of this release are told, but another network is used, and those of the release before"
                " find it, only after 'cluster /upgrade'"
            )
        return said if self._is_member() else ""

    def _run(self) -> None:
        pause_s = FIRST_S
        while not self._over.wait(pause_s):
            pause_s = AGAIN_S
            config = self._config()
            if self._is_member() and config is not None and not self._whereabouts.strayed(config):
                return
            for node, where in self._reached().items():
                if not self._over.is_set():
                    self._tell(node, where)

    def _tell(self, node: NodeId, where: tuple[tuple[str, int], ...]) -> None:
        said = json.dumps({"addresses": self._home.addresses, "port": self._home.port}).encode()
        answer = ""
        for address, port in where:
            try:
                answer = tell_whereabouts(int(node), address, port, self.tls, said).decode(errors="replace")
                break
            except (OSError, ClusterError) as error:
                answer = f"it does not answer that ({error}); it may run the release before this one"
        if self._answers.get(node) != answer:
            self._answers[node] = answer
            if answer:
                log.warning("whereabouts.refused", by=int(node), because=answer)
            else:
                log.info("whereabouts.told", to=int(node), addresses=self._home.addresses)


def hear(config: Config | None, node: NodeId, said: bytes, tell: Callable[[PeerMoved], None]) -> bytes:
    """A node says where it listens: pass it on if it can be; why not, for the answer."""
    member = config.nodes.get(node) if config is not None else None
    if config is None or member is None:
        return b"the node that was told has not read the log yet"
    try:
        question = json.loads(said)
        addresses = tuple(str(ipaddress.ip_address(each)) for each in question["addresses"])
        home = Home(addresses=addresses, port=int(question["port"]))
    except (ValueError, KeyError, TypeError) as error:
        return f"it is malformed: {error}"[:500].encode()
    bad = check_endpoints(home.addresses, home.port, 0) or check_reached(config, home.addresses)
    why = bad.message if bad else node_refusal(config, member.name, home.addresses, home.port)
    if why:
        return why.encode()
    tell(PeerMoved(node=node, home=home))
    return b""
