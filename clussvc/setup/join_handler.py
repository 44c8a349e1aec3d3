"""Join handler: admits a new node by redeeming its token through the replicated log and signing its certificate."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

from clussvc import __version__
from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.network.addresses import node_refusal
from clussvc.consensus.transport.join_token import secret_sha256
from clussvc.consensus.transport.key_ring import HISTORY_FILES, KeyRing
from clussvc.model import reports
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NODE_ID_MAX
from clussvc.model.ports.clock import Clock
from clussvc.model.reports import Report
from clussvc.setup.bootstrap import quorum_to_json
from clussvc.state.updates import AddJoinToken, AdmitNode

ADDRESSES_MAX = 8


class JoinHandler:
    """Answers join requests."""

    def __init__(
        self, *, access: ClusterAccess, keys: Callable[[], AbstractContextManager[KeyRing]], clock: Clock
    ) -> None:
        """``keys`` yields the key ring and blocks key rotation meanwhile."""
        self._access = access
        self._keys = keys
        self._clock = clock
        self._expiry_ms: dict[str, int] = {}
        """Expiry, on this node's boot-time clock, of the tokens whose creation it has seen."""

    def track_token(self, update: AddJoinToken) -> None:
        """Record that a token was created just now, so that its validity does not depend on synchronised clocks."""
        known = self._access.config().tokens
        self._expiry_ms = {token: end_ms for token, end_ms in self._expiry_ms.items() if token in known}
        self._expiry_ms[update.token] = self._clock.now_ms() + update.expires_ms - update.at_ms

    def _date_ms(self, token: str) -> int:
        """Estimate the wall time on the node that created the token."""
        known = self._access.config().tokens.get(token)
        if known is None or token not in self._expiry_ms:
            return self._clock.wall_ms()
        return known.expires_ms - (self._expiry_ms[token] - self._clock.now_ms())

    def answer(self, request: bytes) -> bytes:
        """Answer a join request. Blocks until the cluster has decided."""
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
        if self._access.config().next_node_id > NODE_ID_MAX:
            raise ClusterError(
                "limit-reached",
                f"cluster {name!r} has used all {NODE_ID_MAX} node numbers; apply its export to a new cluster",
            )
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
            "quorum": quorum_to_json(config.quorum),
            "certificate": certificate.decode(),
            "authority_key": ring.authority.pair.key.decode(),
            "heartbeat_key": ring.files["heartbeat.key"].hex(),
            "heritage": {name: ring.files[name].hex() for name in HISTORY_FILES},
            "members": {member.id: (member.name, member.addresses, member.port) for member in config.nodes.values()},
        }

    def _check_level(self, question: dict[str, Any]) -> None:
        """Refuse a release that cannot read the cluster's log, before its token is used."""
        level, known = self._access.config().level, int(question.get("level", 0))
        if known < level:
            raise ClusterError(
                "release-too-old",
                f"the cluster is at functional level {level}, but the release of clussvc on {question['node']} "
                f"supports level {known} at most; install the other nodes' release ({__version__}) there, and join "
                "again",
            )

    def _execute(self, update: AdmitNode) -> Report | None:
        if update.token not in self._access.config().tokens:
            return reports.token_refused("it was already used, has expired, or belongs to another cluster")
        return self._access.execute(update)
