"""A member's answer to a machine that wants to join: use the token through the log, then sign its certificate."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

from clussvc import __version__
from clussvc.admin.addresses import node_refusal
from clussvc.comms.key_ring import HERITAGE, KeyRing
from clussvc.comms.token import secret_sha256
from clussvc.global_update.update import AddJoinToken, AdmitNode
from clussvc.model import reports
from clussvc.model.errors import ClusterError
from clussvc.model.reports import Report
from clussvc.ports import Clock, ClusterAccess
from clussvc.setup.lifecycle import written_quorum

ADDRESSES_MAX = 8


class Doorkeeper:
    """Admits nodes."""

    def __init__(
        self, *, access: ClusterAccess, keys: Callable[[], AbstractContextManager[KeyRing]], clock: Clock
    ) -> None:
        """``keys`` gives them, and keeps them from being exchanged meanwhile."""
        self._access = access
        self._keys = keys
        self._clock = clock
        self._ends_ms: dict[str, int] = {}
        """When tokens expire that were made while this node looked on, on its boot-time clock."""

    def note(self, made: AddJoinToken) -> None:
        """A token was made at this moment. How long it is valid does not depend on clocks that show the same time."""
        known = self._access.config().tokens
        self._ends_ms = {token: end_ms for token, end_ms in self._ends_ms.items() if token in known}
        self._ends_ms[made.token] = self._clock.now_ms() + made.expires_ms - made.at_ms

    def _date_ms(self, token: str) -> int:
        """The time of day by the clock of the node that made the token, as far as this one can know it."""
        known = self._access.config().tokens.get(token)
        if known is None or token not in self._ends_ms:
            return self._clock.wall_ms()
        return known.expires_ms - (self._ends_ms[token] - self._clock.now_ms())

    def answer(self, request: bytes) -> bytes:
        """The reply to a join request; blocks until the cluster has decided."""
        try:
            question = json.loads(request)
            with self._keys() as ring:
                reply = self._admit(question, ring)
        except ClusterError as error:
            reply = {"error": error.message, "code": error.code}
        except (ValueError, KeyError, TypeError) as error:
            reply = {"error": f"the join request is malformed: {error}", "code": "bad-join-request"}
        return json.dumps(reply).encode()

    def _admit(self, question: dict[str, Any], ring: KeyRing) -> dict[str, Any]:
        addresses = tuple(str(address) for address in question["addresses"])
        if not 1 <= len(addresses) <= ADDRESSES_MAX:
            raise ClusterError("bad-join-request", f"a node has 1 to {ADDRESSES_MAX} addresses, not {len(addresses)}")
        self._check_level(question)
        wanted, name = str(question.get("cluster") or ""), self._access.config().name
        if wanted and wanted.casefold() != name.casefold():
            raise ClusterError("unknown-cluster", f"the token is for cluster {name!r}, not for {wanted!r}")
        update = AdmitNode(
            token=str(question["token"]),
            secret_sha256=secret_sha256(str(question["secret"])),
            node_name=str(question["node"]),
            addresses=addresses,
            port=int(question["port"]),
            admin_port=int(question["admin_port"]),
            at_ms=self._date_ms(str(question["token"])),
        )
        taken = node_refusal(self._access.config(), update.node_name, addresses, update.port)
        if taken:
            raise ClusterError("bad-address", f"{taken}; give the address of this machine. The token was not used")
        refusal = self._execute(update)
        if refusal is not None:
            raise ClusterError(refusal.code, refusal.message)
        config = self._access.config()
        node = config.node_named(update.node_name)
        if node is None:
            raise ClusterError("join-failed", "the node was admitted and evicted at once; try again with a new token")
        certificate = ring.authority.sign_node_request(
            str(question["request"]).encode(), node_id=node.id, node_name=node.name
        )
        return {
            "cluster": config.name,
            "node_id": node.id,
            "profile": config.timing.profile,
            "quorum": written_quorum(config.quorum),
            "certificate": certificate.decode(),
            "authority_key": ring.authority.pair.key.decode(),
            "heartbeat_key": ring.files["heartbeat.key"].hex(),
            "heritage": {name: ring.files[name].hex() for name in HERITAGE},
            "members": {member.id: (member.name, member.addresses, member.port) for member in config.nodes.values()},
        }

    def _check_level(self, question: dict[str, Any]) -> None:
        """A release that cannot read what the nodes write is told so before its token is used. Releases before the
        first level say nothing of it."""
        level, known = self._access.config().level, int(question.get("level", 0))
        if known < level:
            raise ClusterError(
                "release-too-old",
                f"the cluster works at functional level {level}, and the release of clussvc on {question['node']} knows"
                f" level {known} at most; install the release of the other nodes there ({__version__}), and join",
            )

    def _execute(self, update: AdmitNode) -> Report | None:
        if update.token not in self._access.config().tokens:
            return reports.token_refused("it is not known: it was used, has expired, or is another cluster's")
        return self._access.execute(update)
